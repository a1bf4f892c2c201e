package wire

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

func TestEveryCodeHasARow(t *testing.T) {
	for n, name := range doozerpb.Code_name {
		if int(n) >= len(grpcCodes) {
			t.Errorf("%s has no gRPC code", name)
			continue
		}
		c := grpcCodes[n]
		if (c == codes.OK) != (n == 0) {
			t.Errorf("%s has gRPC code %v", name, c)
		}
		if n == 0 {
			continue
		}
		want := &doozerpb.Error{Code: doozerpb.Code(n), Message: "why", Path: "/a", Rev: 7}
		st := status.Convert(Status(want))
		if e, ok := st.Details()[0].(*doozerpb.Error); !ok || !proto.Equal(e, want) || st.Code() != c {
			t.Errorf("%s became %v", name, st)
		}
	}
	if len(grpcCodes) != len(doozerpb.Code_name) || len(grpcCodes) != CodeCount {
		t.Errorf("%d rows and %d counters for %d codes", len(grpcCodes), CodeCount, len(doozerpb.Code_name))
	}
}

func TestEveryStoreCodeHasARow(t *testing.T) {
	for c := range len(storeCodes) {
		name := store.Code(c).String()
		if store.Code(c) == store.RulesChanged {
			continue // never sent: the server checks the command again
		}
		if got := storeCodes[c].String(); got != name {
			t.Errorf("%s becomes %s", name, got)
		}
	}
	if next := store.Code(len(storeCodes)).String(); next != fmt.Sprintf("CODE_%d", len(storeCodes)) {
		t.Errorf("the store's code %s has no row", next)
	}
}

func TestStoreError(t *testing.T) {
	present := store.Version{Path: "/a", Rev: 9, Value: []byte("v"), Author: "x"}.Event()
	e := ErrorOf(&store.Error{Code: store.RevMismatch, Path: "/a", Rev: 9, Index: 2, Present: present})
	if e.Code != doozerpb.Code_REV_MISMATCH || e.Rev != 9 || e.Index != 2 || !e.Present.Exists || string(e.Present.Value) != "v" {
		t.Errorf("got %v", e)
	}
	e = ErrorOf(&store.Error{Code: store.RevMismatch, Path: "/a"})
	if e.Present == nil || e.Present.Exists {
		t.Errorf("a missing file is reported as %v", e.Present)
	}
	e = ErrorOf(&store.Error{Code: store.BadPath, Path: "/\xff"})
	if e.Code != doozerpb.Code_BAD_PATH {
		t.Errorf("got %v", e)
	}
	if _, err := proto.Marshal(e); err != nil {
		t.Errorf("the error of a path that is not UTF-8 can't be sent: %v", err)
	}
	if ErrorOf(nil) != nil {
		t.Error("nil became an error")
	}
	if e := ErrorOf(errors.New("odd")); e.Code != doozerpb.Code_BAD_REQUEST {
		t.Errorf("got %v", e)
	}
}

// consensusErrors has a row for every sentinel error of package consensus. The code
// is 0 for errors that Propose and ReadIndex never return.
var consensusErrors = map[string]struct {
	err  error
	want doozerpb.Code
}{
	"ErrDeadline":       {consensus.ErrDeadline, doozerpb.Code_NO_QUORUM},
	"ErrUnknown":        {consensus.ErrUnknown, doozerpb.Code_UNKNOWN_OUTCOME},
	"ErrOverloaded":     {consensus.ErrOverloaded, doozerpb.Code_OVERLOADED},
	"ErrStopped":        {consensus.ErrStopped, doozerpb.Code_STOPPING},
	"ErrTooLarge":       {consensus.ErrTooLarge, doozerpb.Code_TOO_LARGE},
	"ErrNoLeader":       {consensus.ErrNoLeader, 0},       // from TransferLeadership
	"ErrNotLeader":      {consensus.ErrNotLeader, 0},      // from ChangeMembers
	"ErrChanging":       {consensus.ErrChanging, 0},       // same
	"ErrBadChange":      {consensus.ErrBadChange, 0},      // same
	"ErrInvalidMessage": {consensus.ErrInvalidMessage, 0}, // sent to peers
	"ErrInconsistent":   {consensus.ErrInconsistent, 0},   // from Open
	"ErrMissingEntries": {consensus.ErrMissingEntries, 0}, // stops the node
	"ErrLogsDiverged":   {consensus.ErrLogsDiverged, 0},   // same
	"ErrNewerFormat":    {consensus.ErrNewerFormat, 0},    // same
}

func TestConsensusError(t *testing.T) {
	for name, c := range consensusErrors {
		want := c.want
		if want == 0 {
			want = doozerpb.Code_INTERNAL // unexpected, so it is a bug
		}
		e := ConsensusError(fmt.Errorf("wrapped: %w", c.err), 3*time.Second)
		if e.Code != want || e.Message == "" {
			t.Errorf("%s became %v", name, e)
		}
		if want == doozerpb.Code_OVERLOADED && e.RetryMs == 0 {
			t.Errorf("%s does not say when to retry", name)
		}
	}
	if e := ConsensusError(errors.New("odd"), 0); e.Code != doozerpb.Code_INTERNAL {
		t.Errorf("an unknown error became %v", e)
	}
	if e := ConsensusError(nil, 0); e != nil {
		t.Errorf("nil became %v", e)
	}
}

// TestTrailerSize compares the estimated size with the actual one.
func TestTrailerSize(t *testing.T) {
	texts := []string{"", "a", "why%", "\u2603\x01", strings.Repeat("long ", 400), strings.Repeat("\u2603%", 1200)}
	for _, message := range texts {
		for _, path := range texts {
			for _, value := range texts {
				e := &doozerpb.Error{
					Code:    doozerpb.Code_REV_MISMATCH,
					Message: message,
					Path:    path,
					Rev:     1 << 62,
					Index:   127,
					Present: &doozerpb.File{
						Path:    path,
						Value:   []byte(value),
						Author:  path,
						Message: message,
						Len:     1 << 62,
						Rev:     1 << 62,
						Time:    1 << 62,
						Exists:  true,
					},
				}
				fit := fitTrailer(e)
				st := status.Convert(Status(e))
				b, err := proto.Marshal(st.Proto())
				if err != nil {
					t.Fatal(err)
				}
				sent := len(url.PathEscape(st.Message())) + base64.StdEncoding.EncodedLen(len(b))
				if size := trailerSize(fit); size > maxTrailer || sent > size+2*strings.Count(st.Message(), " ") {
					t.Errorf("the error has %d bytes, estimated %d: %.100q", sent, size, st.Message())
				}
				if fit.Code != e.Code || fit.Rev != e.Rev || fit.Index != e.Index || fit.Present.Rev != e.Present.Rev || !fit.Present.Exists {
					t.Errorf("%v lost essential fields", fit)
				}
			}
		}
	}
}

// setAllFields sets each field of m, so that a test also covers those that are added later.
func setAllFields(m protoreflect.Message) {
	values := map[protoreflect.Kind]any{
		protoreflect.BoolKind: true, protoreflect.EnumKind: protoreflect.EnumNumber(1),
		protoreflect.Int64Kind: int64(1), protoreflect.Uint32Kind: uint32(1), protoreflect.Fixed64Kind: uint64(1),
		protoreflect.StringKind: "text", protoreflect.BytesKind: []byte("bytes"),
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); f.Kind() == protoreflect.MessageKind {
			setAllFields(m.Mutable(f).Message())
		} else {
			m.Set(f, protoreflect.ValueOf(values[f.Kind()]))
		}
	}
}

func TestErrorOfLargeFileLosesOnlyTheValue(t *testing.T) {
	e := new(doozerpb.Error)
	setAllFields(e.ProtoReflect())
	e.Present.Value = make([]byte, maxTrailer)
	got := fitTrailer(e)
	e.Present.Value = nil
	if !proto.Equal(got, e) {
		t.Errorf("got %v, want %v", got, e)
	}
}

package transport

import (
	"bytes"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/doozer-store/doozer/internal/format/frame"
)

func TestEnvelopeWithTooManyPartsIsNotDecoded(t *testing.T) {
	field := func(num protowire.Number, content []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, num, protowire.BytesType), content)
	}
	half := field(raftField, bytes.Repeat(field(entriesField, nil), frame.MaxElements/2))
	for name, envelope := range map[string][]byte{
		"entries of two messages": bytes.Repeat(half, 2),
		"other fields":            bytes.Repeat(field(raftField+1, nil), frame.MaxElements+1),
	} {
		in := receivedEnvelope{check: func(*raftpb.Message) error { return nil }}
		if err := in.decode(envelope); err == nil || !strings.Contains(err.Error(), frame.ErrTooMany.Error()) {
			t.Errorf("%s: %v, want %v", name, err, frame.ErrTooMany)
		}
	}
}

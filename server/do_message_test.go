package server

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// readsOf returns the responses of a get and of a list, for a file of each size.
func readsOf(t *testing.T, sizes ...int) (all []*wire.Response) {
	st := store.NewAt(4)
	for i, size := range sizes {
		op := store.Op{Path: fmt.Sprint("/", i), Value: bytes.Repeat([]byte{byte(i)}, size)}
		set := store.Command{Kind: store.Write, Ops: []store.Op{op}}
		st.Apply(st.Index()+1, 1, set.Append(nil))
		file, err := st.Get(op.Path, 0)
		if err != nil {
			t.Fatal(err)
		}
		page := &wire.Page{Rev: file.Rev, Entries: []wire.Entry{{File: file}}, Values: true, More: true}
		all = append(all,
			&wire.Response{Tag: uint64(2 * i), Verb: wire.VerbGet, Event: file},
			&wire.Response{Tag: uint64(2*i + 1), Verb: wire.VerbList, Page: page})
	}
	return all
}

func TestOutMessageHasAllResponses(t *testing.T) {
	decode := func(b []byte) *doozerpb.DoResponse {
		m := new(doozerpb.DoResponse)
		if err := proto.Unmarshal(b, m); err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(m.Responses, func(a, b *doozerpb.Response) int { return int(a.Tag) - int(b.Tag) })
		return m
	}
	for _, finish := range []func(*outMessage, []byte) mem.BufferSlice{(*outMessage).finish, (*outMessage).finishCopy} {
		var o outMessage
		var want []byte
		for _, a := range readsOf(t, 0, 3000, 1<<20, 10, 30_000, 40_000, 5000) {
			o.add(a, a.EncodedSize())
			want = wire.AppendResponse(want, a)
		}
		got := finish(&o, nil).Materialize()
		if o.size != len(want) || !proto.Equal(decode(got), decode(want)) {
			t.Errorf("a message of %d bytes differs from the plain encoding, of %d", o.size, len(want))
		}
	}
}

func TestOutMessageRefersToLargeValues(t *testing.T) {
	reads := readsOf(t, 64<<10)
	isValue := func(part mem.Buffer) bool { return &part.ReadOnlyData()[0] == &reads[0].Event.Value()[0] }
	for _, a := range reads {
		var o outMessage
		o.add(a, a.EncodedSize())
		if !slices.ContainsFunc(o.parts, isValue) {
			t.Errorf("a %v has copied the value", a.Verb)
		}
	}
}

// A buffer that grows leaves garbage.
func TestOutMessageKeepsItsBuffers(t *testing.T) {
	a := readsOf(t, 3000)[0]
	var o outMessage
	o.add(a, a.EncodedSize())
	first := &(*o.buf)[0]
	for range 100 {
		o.add(a, a.EncodedSize())
	}
	o.closeBuffer()
	if &o.parts[0].ReadOnlyData()[0] != first {
		t.Error("the first response has moved")
	}
}

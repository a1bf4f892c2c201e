package pipe

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// The hand-written code must encode requests like the generated code.
func TestRequestFrames(t *testing.T) {
	id := &doozerpb.WriteId{Client: 1 << 60, Seq: 300, Ack: 7}
	value := bytes.Repeat([]byte("v"), 300)
	cond := &doozerpb.If{Kind: doozerpb.If_UNCHANGED, Rev: 1 << 40}
	generated := func(m proto.Message) func(*Call) {
		return func(k *Call) {
			if err := k.Encode(m); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, test := range []struct {
		verb   Verb
		encode func(*Call)
		want   *doozerpb.Request
	}{
		{VerbGet, func(k *Call) { k.EncodeGet(0, false) }, &doozerpb.Request{Op: &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: "/a"}}}},
		{VerbGet, func(k *Call) { k.EncodeGet(3, true) },
			&doozerpb.Request{Op: &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: "/a", Rev: 3, Local: true}}}},
		{VerbSet, func(k *Call) { k.EncodeSet(nil, nil, "") }, &doozerpb.Request{
			Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: "/a", Id: id}}}},
		{VerbSet, func(k *Call) { k.EncodeSet(value, cond, "why") }, &doozerpb.Request{
			Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: "/a", Value: value, If: cond, Message: "why", Id: id}}}},
		{VerbDel, generated(&doozerpb.DelRequest{Path: "/a"}), &doozerpb.Request{Op: &doozerpb.Request_Del{Del: &doozerpb.DelRequest{Path: "/a", Id: id}}}},
		{VerbTxn, generated(&doozerpb.TxnRequest{Message: "m"}), &doozerpb.Request{Op: &doozerpb.Request_Txn{Txn: &doozerpb.TxnRequest{Message: "m", Id: id}}}},
		{VerbNop, generated(&doozerpb.NopRequest{}), &doozerpb.Request{Op: &doozerpb.Request_Nop{Nop: &doozerpb.NopRequest{}}}},
		{VerbStatus, generated(&doozerpb.StatusRequest{}), &doozerpb.Request{Op: &doozerpb.Request_Status{Status: &doozerpb.StatusRequest{}}}},
	} {
		k := &Call{Verb: test.verb, Path: "/a"}
		test.encode(k)
		if k.IsWrite() {
			k.ID = WriteID{Client: id.Client, Seq: id.Seq, Ack: id.Ack}
		}
		frame := appendRequest(nil, k, 1<<40, 5000)
		frame = appendRequest(frame, k, 2, 1)
		var got doozerpb.DoRequest
		if err := proto.Unmarshal(frame, &got); err != nil {
			t.Fatalf("%v: %v", test.verb, err)
		}
		first, second := proto.CloneOf(test.want), proto.CloneOf(test.want)
		first.Tag = 1 << 40
		first.TimeoutMs = 5000
		second.Tag = 2
		second.TimeoutMs = 1
		if want := (&doozerpb.DoRequest{Requests: []*doozerpb.Request{first, second}}); !proto.Equal(&got, want) {
			t.Errorf("%v:\n got %v\nwant %v", test.verb, &got, want)
		}
	}
}

func TestVerbsHaveTheProtocolsNumbers(t *testing.T) {
	for _, m := range []proto.Message{&doozerpb.Request{}, &doozerpb.Response{}} {
		fields := m.ProtoReflect().Descriptor().Oneofs().Get(0).Fields()
		seen := 0
		for i := range fields.Len() {
			v := Verb(fields.Get(i).Number())
			if fields.Get(i).Name() != "error" {
				seen++
				if v < VerbGet || v > VerbAwait || v.String() != string(fields.Get(i).Name()) {
					t.Errorf("%s has number %d", fields.Get(i).Name(), v)
				}
			}
		}
		if seen != 12 {
			t.Errorf("%d verbs", seen)
		}
	}
}

func someResponse() *doozerpb.DoResponse {
	return &doozerpb.DoResponse{
		Header: &doozerpb.Header{Node: 3, Rev: 9},
		Responses: []*doozerpb.Response{
			{Tag: 77, Result: &doozerpb.Response_Get{Get: &doozerpb.GetResponse{File: &doozerpb.File{Path: "/a", Value: []byte("v")}}}},
			{Tag: 1 << 50, Result: &doozerpb.Response_Error{Error: &doozerpb.Error{Code: doozerpb.Code_NOENT}}},
			{Tag: 5},
		},
		GoingAway: true,
	}
}

func TestResponseFrames(t *testing.T) {
	b, err := proto.Marshal(someResponse())
	if err != nil {
		t.Fatal(err)
	}
	var d responseBatch
	if err := d.parse(b); err != nil {
		t.Fatal(err)
	}
	if !d.goingAway || len(d.replies) != 3 || d.replies[0].tag != 77 || d.replies[1].tag != 1<<50 {
		t.Fatalf("%+v", d)
	}
	var get doozerpb.GetResponse
	if e, err := decodeInto(d.replies[0], VerbGet, &get); e != nil || err != nil || string(get.GetFile().GetValue()) != "v" {
		t.Errorf("%v, %v, %v", &get, e, err)
	}
	if e, err := decodeInto(d.replies[1], VerbGet, &get); err != nil || e.GetCode() != doozerpb.Code_NOENT {
		t.Errorf("%v, %v", e, err)
	}
	for _, r := range []reply{d.replies[0], d.replies[2]} {
		if _, err := decodeInto(r, VerbSet, &doozerpb.SetResponse{}); err == nil || err.Error() != "the response to set has no result" {
			t.Errorf("a response without the requested result: %v", err)
		}
	}
}

func decodeInto(r reply, v Verb, m proto.Message) (*doozerpb.Error, error) {
	return (&Call{Verb: v, reply: r.body}).Decode(Into(m))
}

// parse must accept the same messages as the generated code, find the same tags,
// and never panic.
func FuzzParse(f *testing.F) {
	b, err := proto.Marshal(someResponse())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add(b[:len(b)-3])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		var d responseBatch
		err := d.parse(b)
		var twin doozerpb.DoResponse
		if proto.Unmarshal(b, &twin) != nil {
			return
		}
		if err != nil {
			t.Fatalf("a valid message was rejected: %v", err)
		}
		again, _ := proto.Marshal(&twin)
		if err := d.parse(again); err != nil || len(d.replies) != len(twin.Responses) || d.goingAway != twin.GoingAway {
			t.Fatalf("%+v, %v; twin %v", d, err, &twin)
		}
		for i, r := range twin.Responses {
			if d.replies[i].tag != r.Tag {
				t.Fatalf("tag %d, twin %d", d.replies[i].tag, r.Tag)
			}
		}
	})
}

func TestBufferPool(t *testing.T) {
	var p bufferPool
	b := p.Get(10)
	*b = append(*b, bytes.Repeat([]byte{1}, 100)...)
	p.Put(b)
	b = p.Get(10_000)
	if len(*b) != 0 || cap(*b) < 10_000 {
		t.Errorf("a buffer of %d bytes, room for %d", len(*b), cap(*b))
	}
}

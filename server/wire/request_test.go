package wire

import (
	"bytes"
	"testing"

	"github.com/doozer-store/doozer/internal/format/frame"
	doozerpb "github.com/doozer-store/doozer/proto"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
)

func requests() *doozerpb.DoRequest {
	id := &doozerpb.WriteId{Client: 1, Seq: 300, Ack: 299}
	unchanged := &doozerpb.If{Kind: doozerpb.If_UNCHANGED, Rev: 70_000}
	return &doozerpb.DoRequest{Requests: []*doozerpb.Request{
		{Tag: 1, TimeoutMs: 50, Op: &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: "/a", Rev: 9, Local: true}}},
		{Tag: 2, Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: "/a", Value: []byte("value"), If: unchanged, Id: id, Message: "why"}}},
		{Tag: 3, Op: &doozerpb.Request_Del{Del: &doozerpb.DelRequest{Path: "/b", If: &doozerpb.If{Kind: doozerpb.If_MISSING}, Id: id, Message: "gone"}}},
		{Tag: 4, Op: &doozerpb.Request_Txn{Txn: &doozerpb.TxnRequest{
			Conditions: []*doozerpb.Condition{{Path: "/c", If: unchanged}, {Path: "/d"}},
			Ops:        []*doozerpb.Op{{Path: "/e", Value: []byte("x")}, {Path: "/f", Del: true}}, Id: id, Message: "both", MaxDelayMs: 6,
		}}},
		{Tag: 5, Op: &doozerpb.Request_Stat{Stat: &doozerpb.StatRequest{Path: "/s", Rev: 3, Local: true}}},
		{Tag: 6, Op: &doozerpb.Request_List{List: &doozerpb.ListRequest{Glob: "/**", Limit: 3, After: "/a", Values: true}}},
		{Tag: 80, Op: &doozerpb.Request_List{List: &doozerpb.ListRequest{Glob: "/**", Rev: -1, Partial: true, GapsOnly: true, Time: 5}}},
		{Tag: 14, Op: &doozerpb.Request_List{List: &doozerpb.ListRequest{Dir: "/a", Rev: 3, Local: true}}},
		{Tag: 7, Op: &doozerpb.Request_Self{Self: &doozerpb.SelfRequest{Rights: true}}},
		{Tag: 7, Op: &doozerpb.Request_Rev{Rev: &doozerpb.RevRequest{Local: true, Limits: true, Glob: "/a/**"}}},
		{Tag: 8, Op: &doozerpb.Request_Self{Self: &doozerpb.SelfRequest{}}},
		{Tag: 9, Op: &doozerpb.Request_Nop{Nop: &doozerpb.NopRequest{}}},
		{Tag: 10, Op: &doozerpb.Request_Register{Register: &doozerpb.RegisterRequest{}}},
		{Tag: 11, Op: &doozerpb.Request_Status{Status: &doozerpb.StatusRequest{}}},
		{Tag: 12, Op: &doozerpb.Request_Await{Await: &doozerpb.AwaitRequest{
			Glob: "/*", Before: 8, Conditions: []*doozerpb.Condition{{Path: "/c", If: unchanged}}, Known: "/k", WaitMs: 9,
			Few: &doozerpb.AwaitRequest_Few{Before: 8, AtMost: 2},
		}}},
		{Tag: 13},
		{},
	}}
}

// toProto converts a request that was decoded by hand back to a message.
func toProto(r *Request) *doozerpb.Request {
	out := &doozerpb.Request{Tag: r.Tag, TimeoutMs: r.Timeout}
	var id *doozerpb.WriteId
	if r.ID != (writeID{}) {
		id = &doozerpb.WriteId{Client: r.ID.Client, Seq: r.ID.Seq, Ack: r.ID.Ack}
	}
	var cond *doozerpb.If
	if r.Cond != 0 || r.CondRev != 0 {
		cond = &doozerpb.If{Kind: r.Cond, Rev: r.CondRev}
	}
	switch r.Verb {
	case VerbGet:
		out.Op = &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: r.Path, Rev: r.Rev, Local: r.Local}}
	case VerbSet:
		out.Op = &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: r.Path, Value: r.Value, If: cond, Id: id, Message: r.Text}}
	case VerbDel:
		out.Op = &doozerpb.Request_Del{Del: &doozerpb.DelRequest{Path: r.Path, If: cond, Id: id, Message: r.Text}}
	case VerbTxn:
		out.Op = &doozerpb.Request_Txn{Txn: r.Msg.(*doozerpb.TxnRequest)}
	case VerbStat:
		out.Op = &doozerpb.Request_Stat{Stat: &doozerpb.StatRequest{Path: r.Path, Rev: r.Rev, Local: r.Local}}
	case VerbList:
		out.Op = &doozerpb.Request_List{List: r.Msg.(*doozerpb.ListRequest)}
	case VerbRev:
		out.Op = &doozerpb.Request_Rev{Rev: &doozerpb.RevRequest{Local: r.Local, Limits: r.Limits, Glob: r.Path}}
	case VerbSelf:
		out.Op = &doozerpb.Request_Self{Self: &doozerpb.SelfRequest{Rights: r.Rights}}
	case VerbNop:
		out.Op = &doozerpb.Request_Nop{Nop: &doozerpb.NopRequest{}}
	case VerbRegister:
		out.Op = &doozerpb.Request_Register{Register: &doozerpb.RegisterRequest{}}
	case VerbAwait:
		out.Op = &doozerpb.Request_Await{Await: r.Msg.(*doozerpb.AwaitRequest)}
	case VerbStatus:
		out.Op = &doozerpb.Request_Status{Status: &doozerpb.StatusRequest{}}
	}
	return out
}

// decodeAll decodes a DoRequest with nextRequest.
func decodeAll(b []byte) (*doozerpb.DoRequest, error) {
	out := &doozerpb.DoRequest{}
	for {
		var r Request
		rest, ok, err := nextRequest(b, &r)
		if err != nil || !ok {
			return out, err
		}
		b = rest
		r.Value = bytes.Clone(r.Value)
		if r.Err == nil {
			out.Requests = append(out.Requests, toProto(&r))
		}
	}
}

func TestDecodeRequests(t *testing.T) {
	want := requests()
	b, err := proto.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeAll(b)
	if err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(got, want) {
		t.Fatalf("got  %v\nwant %v", got, want)
	}
	for i := range b {
		if _, err := decodeAll(b[:i]); err == nil {
			continue // a message can end between two requests
		}
	}
}

// TestRequestsHaveAllFields ensures that TestDecodeRequests detects fields that are
// not decoded. Only ask_leader may be missing, because it has no effect on a Do
// stream.
func TestRequestsHaveAllFields(t *testing.T) {
	has := map[protoreflect.FullName]bool{"doozer.v1.StatusRequest.ask_leader": true}
	err := protorange.Range(requests().ProtoReflect(), func(p protopath.Values) error {
		if step := p.Index(-1).Step; step.Kind() == protopath.FieldAccessStep {
			has[step.FieldDescriptor().FullName()] = true
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	var look func(m protoreflect.MessageDescriptor)
	look = func(m protoreflect.MessageDescriptor) {
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if !has[f.FullName()] {
				t.Errorf("requests has no %s", f.FullName())
			}
			if f.Message() != nil {
				look(f.Message())
			}
		}
	}
	look(requests().ProtoReflect().Descriptor())
}

func TestDecodeSkipsUnknownFields(t *testing.T) {
	b, _ := proto.Marshal(requests())
	// Adds field 9 to DoRequest, a fixed64, and field 100 to a Request, a varint.
	b = append(b, 9<<3|1, 1, 2, 3, 4, 5, 6, 7, 8)
	b = append(b, 1<<3|2, 3, 0xa0, 6, 1)
	got, err := decodeAll(b)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Requests) != len(requests().Requests)+1 {
		t.Errorf("%d requests", len(got.Requests))
	}
}

func TestTxnWithTooManyPartsIsNotUnpacked(t *testing.T) {
	txn := &doozerpb.TxnRequest{}
	for range frame.MaxElements + 1 {
		txn.Ops = append(txn.Ops, &doozerpb.Op{})
	}
	b, _ := proto.Marshal(&doozerpb.DoRequest{Requests: []*doozerpb.Request{{Tag: 1, Op: &doozerpb.Request_Txn{Txn: txn}}}})
	var r Request
	if _, ok, err := nextRequest(b, &r); !ok || err != nil {
		t.Fatal(ok, err)
	}
	if r.Err.GetCode() != doozerpb.Code_BAD_REQUEST || len(r.Msg.(*doozerpb.TxnRequest).Ops) != 0 {
		t.Errorf("got %v with %v", r.Err, r.Msg)
	}
}

// normalize returns m with its fields in order. It removes empty conditions and
// ids, which decoding by hand doesn't distinguish from missing ones. It also
// removes fields without an effect on a Do stream: unknown fields and
// StatusRequest.ask_leader.
func normalize(m *doozerpb.DoRequest) *doozerpb.DoRequest {
	m = proto.Clone(m).(*doozerpb.DoRequest)
	m.ProtoReflect().SetUnknown(nil)
	bare := func(cond **doozerpb.If, id **doozerpb.WriteId) {
		if (*cond).GetKind() == 0 && (*cond).GetRev() == 0 {
			*cond = nil
		}
		if WriteIDOf(*id) == (writeID{}) {
			*id = nil
		}
	}
	for _, r := range m.Requests {
		if s := r.GetSet(); s != nil {
			bare(&s.If, &s.Id)
		}
		if d := r.GetDel(); d != nil {
			bare(&d.If, &d.Id)
		}
		if s := r.GetStatus(); s != nil {
			s.AskLeader = false
		}
	}
	b, _ := proto.Marshal(m)
	out := &doozerpb.DoRequest{}
	_ = proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(b, out)
	return out
}

// FuzzDecodeRequests: no input makes the decoder panic, and its result equals that
// of protobuf after normalizing the input.
func FuzzDecodeRequests(f *testing.F) {
	b, _ := proto.Marshal(requests())
	f.Add(b)
	for _, r := range requests().Requests {
		b, _ := proto.Marshal(&doozerpb.DoRequest{Requests: []*doozerpb.Request{r}})
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeAll(b)
		want := &doozerpb.DoRequest{}
		if proto.Unmarshal(b, want) != nil {
			return
		}
		want = normalize(want)
		for _, r := range want.Requests {
			if x := r.GetTxn(); len(x.GetOps())+len(x.GetConditions()) > 256 {
				return
			}
		}
		b, _ = proto.Marshal(want)
		if b == nil {
			return
		}
		got, err := decodeAll(b)
		if err != nil || !proto.Equal(normalize(got), want) {
			t.Fatalf("got  %v, %v\nwant %v", got, err, want)
		}
	})
}

// BenchmarkDecodeRequests decodes a message with 64 sets of 256 bytes, like Do.
func BenchmarkDecodeRequests(b *testing.B) {
	m := &doozerpb.DoRequest{}
	for i := range 64 {
		m.Requests = append(m.Requests, &doozerpb.Request{
			Tag: uint64(i + 1), Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: "/bench/0042/file-0042000", Value: make([]byte, 256)}},
		})
	}
	data, err := proto.Marshal(m)
	if err != nil {
		b.Fatal(err)
	}
	b.SetBytes(int64(len(data)))
	b.ReportAllocs()
	for b.Loop() {
		var r Request
		n := 0
		for rest, ok, err := nextRequest(data, &r); ok || err != nil; rest, ok, err = nextRequest(rest, &r) {
			if err != nil || r.Err != nil {
				b.Fatal(err, r.Err)
			}
			n++
		}
		if n != 64 {
			b.Fatalf("%d requests", n)
		}
	}
}

// nextRequest calls PeekRequest and Decode.
func nextRequest(b []byte, r *Request) (rest []byte, ok bool, err error) {
	rest, ok, err = PeekRequest(b, r)
	if ok && err == nil {
		err = r.Decode()
	}
	return rest, ok, err
}

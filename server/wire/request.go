package wire

import (
	"fmt"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// verb is an operation of the protocol. Up to verbAwait, the value plus 3 is the
// field number in both Request.op and Response.result.
type Verb uint8

const (
	VerbGet Verb = iota
	VerbSet
	VerbDel
	VerbTxn
	VerbStat
	VerbList
	VerbRev
	VerbSelf
	VerbNop
	VerbRegister
	VerbStatus
	VerbAwait
	VerbLog
	VerbWatch
	VerbDo
	Verbs // number of verbs

	firstOp = 3 // field number of verbGet
	ops     = VerbAwait + 1
)

var verbNames = [Verbs]string{
	"get", "set", "del", "txn", "stat", "list", "rev", "self", "nop",
	"register", "status", "await", "log", "watch", "do",
}

func (v Verb) String() string { return verbNames[v] }

// request is a request of a Do stream. The most frequent verbs are decoded into its
// fields by hand, to avoid allocating a message. All others are decoded into msg.
type Request struct {
	Tag     uint64
	Timeout uint32 // in milliseconds; 0 means the server's default
	Verb    Verb
	Size    int // encoded size in bytes

	Path    string
	Rev     int64  // get, stat
	Local   bool   // get, stat, rev
	Limits  bool   // rev
	Value   []byte // of a set; points into the received message
	Cond    doozerpb.If_Kind
	CondRev int64
	ID      writeID
	Text    string // message of a write

	Msg proto.Message   // *TxnRequest, *ListRequest, *AwaitRequest; nil for the others
	Err *doozerpb.Error // the request is invalid and fails with this error
}

type writeID struct{ Client, Seq, Ack uint64 }

func WriteIDOf(id *doozerpb.WriteId) writeID {
	return writeID{id.GetClient(), id.GetSeq(), id.GetAck()}
}

// nextRequest decodes the first request of b, an encoded DoRequest, into r and
// returns the rest of b. ok is false at the end of b. If err is not nil, the
// boundary of the next request is unknown and the stream can't continue. An error
// that only affects this request is in r.err.
func NextRequest(b []byte, r *Request) (rest []byte, ok bool, err error) {
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil, false, protowire.ParseError(n)
		}
		b = b[n:]
		if num != 1 || typ != protowire.BytesType {
			if n = protowire.ConsumeFieldValue(num, typ, b); n < 0 {
				return nil, false, protowire.ParseError(n)
			}
			b = b[n:]
			continue
		}
		body, n := protowire.ConsumeBytes(b)
		if n < 0 {
			return nil, false, protowire.ParseError(n)
		}
		*r = Request{Verb: Verbs, Size: len(body)}
		return b[n:], true, r.decode(body)
	}
	return nil, false, nil
}

// field is a decoded field of a protobuf message.
type field struct {
	num  protowire.Number
	u    uint64 // value of a varint field
	data []byte // content of a length-delimited field
}

// eachField calls fn for each varint and length-delimited field of b. It skips
// other types, like unknown fields.
func eachField(b []byte, fn func(field) error) error {
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		f := field{num: num}
		known := true
		switch typ {
		case protowire.VarintType:
			f.u, n = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			f.data, n = protowire.ConsumeBytes(b)
		default:
			n, known = protowire.ConsumeFieldValue(num, typ, b), false
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		if known {
			if err := fn(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// decode decodes a Request. If it has several operations, the last one wins, as in
// protobuf. If it has none, r.verb remains verbs, which is no valid verb.
func (r *Request) decode(b []byte) error {
	return eachField(b, func(f field) error {
		switch {
		case f.num == 1:
			r.Tag = f.u
		case f.num == 2:
			r.Timeout = uint32(f.u)
		case f.num >= firstOp && f.num < firstOp+protowire.Number(ops):
			r.Verb = Verb(f.num - firstOp)
			return r.decodeOp(f.data)
		}
		return nil
	})
}

// decodeOp decodes the operation of r.verb. Strings are copied, because the store
// keeps them. Values point into b, because encoding the command copies them anyway.
func (r *Request) decodeOp(b []byte) error {
	switch r.Verb {
	case VerbGet, VerbStat:
		return eachField(b, r.readField)
	case VerbSet:
		return eachField(b, r.setField)
	case VerbDel:
		return eachField(b, r.delField)
	case VerbRev:
		return eachField(b, func(f field) error {
			switch f.num {
			case 1:
				r.Local = f.u != 0
			case 2:
				r.Limits = f.u != 0
			}
			return nil
		})
	case VerbTxn:
		m := &doozerpb.TxnRequest{}
		r.Msg = m
		if err := countTxn(b); err != nil {
			r.Err = Errorf(doozerpb.Code_BAD_REQUEST, "%v", err)
			return nil
		}
		return proto.Unmarshal(b, m)
	case VerbList:
		m := &doozerpb.ListRequest{}
		r.Msg = m
		return proto.Unmarshal(b, m)
	case VerbAwait:
		m := &doozerpb.AwaitRequest{}
		r.Msg = m
		if err := countTxn(b); err != nil {
			r.Err = Errorf(doozerpb.Code_BAD_REQUEST, "%v", err)
			return nil
		}
		return proto.Unmarshal(b, m)
	}
	return nil
}

// readField decodes a field of GetRequest or StatRequest.
func (r *Request) readField(f field) error {
	switch f.num {
	case 1:
		r.Path = string(f.data)
	case 2:
		r.Rev = int64(f.u)
	case 3:
		r.Local = f.u != 0
	}
	return nil
}

// setField decodes a field of SetRequest, and delField one of DelRequest.
func (r *Request) setField(f field) error {
	switch f.num {
	case 2:
		r.Value = f.data
	case 3, 4, 5:
		f.num--
		return r.delField(f)
	case 1:
		r.Path = string(f.data)
	}
	return nil
}

func (r *Request) delField(f field) error {
	switch f.num {
	case 1:
		r.Path = string(f.data)
	case 2:
		return eachField(f.data, func(f field) error {
			switch f.num {
			case 1:
				r.Cond = doozerpb.If_Kind(int32(f.u))
			case 2:
				r.CondRev = int64(f.u)
			}
			return nil
		})
	case 3:
		return eachField(f.data, func(f field) error {
			switch f.num {
			case 1:
				r.ID.Client = f.u
			case 2:
				r.ID.Seq = f.u
			case 3:
				r.ID.Ack = f.u
			}
			return nil
		})
	case 4:
		r.Text = string(f.data)
	}
	return nil
}

// maxTxnParts is the maximum number of fields in a TxnRequest: 128 conditions, 128
// operations, an id, a message and a delay. countTxn checks it before unmarshaling,
// because an empty operation has two bytes when encoded and about a hundred in
// memory.
const maxTxnParts = store.MaxConds + store.MaxOps + 3

func countTxn(b []byte) error {
	n := 0
	return eachField(b, func(field) error {
		if n++; n > maxTxnParts {
			return fmt.Errorf("a transaction can have at most %d conditions and %d operations", store.MaxConds, store.MaxOps)
		}
		return nil
	})
}

// FillTxn copies m to cmd. Command.Validate checks it later, like any command.
func FillTxn(cmd *store.Command, m *doozerpb.TxnRequest) {
	id := WriteIDOf(m.Id)
	cmd.Client, cmd.Seq, cmd.Ack = id.Client, id.Seq, id.Ack
	cmd.Message = m.Message
	for _, c := range m.Conditions {
		cmd.Conds = append(cmd.Conds, store.Condition{Path: c.Path, Kind: CondKind(c.If.GetKind()), Rev: c.If.GetRev()})
	}
	for _, op := range m.Ops {
		cmd.Ops = append(cmd.Ops, store.Op{Path: op.Path, Value: op.Value, Del: op.Del})
	}
}

// CondKind converts k to the store's type. A kind that this version doesn't know
// becomes an invalid one, which Validate rejects.
func CondKind(k doozerpb.If_Kind) store.CondKind {
	switch k {
	case doozerpb.If_ANY:
		return store.Any
	case doozerpb.If_MISSING:
		return store.Missing
	case doozerpb.If_UNCHANGED:
		return store.Unchanged
	default:
		return ^store.CondKind(0)
	}
}

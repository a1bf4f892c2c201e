package wire

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/format/frame"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// Verb is an operation of the protocol. Up to VerbAwait, the value plus 3 is the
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
	VerbCount // number of verbs

	firstOp = frame.FirstVerb
	opCount = VerbAwait + 1
)

var verbNames = append(frame.Verbs[:], "log", "watch", "do")

func (v Verb) String() string { return verbNames[v] }

// Request is a request of a Do stream. The most frequent verbs are decoded into its
// fields by hand, to avoid allocating a message. All others are decoded into Msg.
type Request struct {
	Tag     uint64
	Timeout uint32 // in milliseconds; 0 means the server's default
	Verb    Verb
	Size    int // bytes of memory

	Path    string // for rev: the glob
	Rev     int64  // get, stat
	Local   bool   // get, stat, rev
	Limits  bool   // rev
	Rights  bool   // self
	Value   []byte // of a set; points into the received message
	Cond    doozerpb.If_Kind
	CondRev int64
	ID      writeID
	Text    string // message of a write

	Msg proto.Message   // *TxnRequest, *ListRequest, *AwaitRequest; nil for the others
	Err *doozerpb.Error // the request is invalid and fails with this error

	encoded []byte // Msg, from PeekRequest until Decode
}

type writeID struct{ Client, Seq, Ack uint64 }

func WriteIDOf(id *doozerpb.WriteId) writeID {
	return writeID{id.GetClient(), id.GetSeq(), id.GetAck()}
}

// Decode completes PeekRequest.
func (r *Request) Decode() error {
	if r.encoded == nil {
		return nil
	}
	b := r.encoded
	r.encoded = nil
	return Unmarshal(b, r.Msg)
}

// PeekRequest finds the first request of b, an encoded DoRequest, and returns the rest of b. ok
// is false at the end of b. It leaves r.Msg empty until r.Decode is called, so the caller can
// first make room for r.Size bytes.
//
// If err is not nil, the boundary of the next request is unknown and the stream can't continue.
// An error that only affects this request is in r.Err.
func PeekRequest(b []byte, r *Request) (rest []byte, ok bool, err error) {
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil, false, protowire.ParseError(n)
		}
		b = b[n:]
		if num != 1 || typ != protowire.BytesType {
			n = protowire.ConsumeFieldValue(num, typ, b)
			if n < 0 {
				return nil, false, protowire.ParseError(n)
			}
			b = b[n:]
			continue
		}
		body, n := protowire.ConsumeBytes(b)
		if n < 0 {
			return nil, false, protowire.ParseError(n)
		}
		*r = Request{Verb: VerbCount, Size: len(body)}
		return b[n:], true, r.decode(body)
	}
	return nil, false, nil
}

// decode decodes a Request. If it has several operations, the last one wins, as in
// protobuf. If it has none, r.Verb remains VerbCount, which is no valid verb.
func (r *Request) decode(b []byte) error {
	return frame.EachField(b, func(f frame.Field) error {
		switch {
		case f.Num == 1:
			r.Tag = f.Varint
		case f.Num == 2:
			r.Timeout = uint32(f.Varint)
		case f.Num >= firstOp && f.Num < firstOp+protowire.Number(opCount):
			r.Verb = Verb(f.Num - firstOp)
			return r.decodeOp(f.Bytes)
		}
		return nil
	})
}

// decodeOp decodes the operation of r.Verb. Strings are copied, because the store
// keeps them. Values point into b, because encoding the command copies them anyway.
func (r *Request) decodeOp(b []byte) error {
	switch r.Verb {
	case VerbGet, VerbStat:
		return frame.EachField(b, r.readField)
	case VerbSet:
		return frame.EachField(b, r.setField)
	case VerbDel:
		return frame.EachField(b, r.delField)
	case VerbRev:
		return frame.EachField(b, func(f frame.Field) error {
			switch f.Num {
			case 1:
				r.Local = f.Varint != 0
			case 2:
				r.Limits = f.Varint != 0
			case 3:
				r.Path = string(f.Bytes)
			}
			return nil
		})
	case VerbSelf:
		return frame.EachField(b, func(f frame.Field) error {
			if f.Num == 1 {
				r.Rights = f.Varint != 0
			}
			return nil
		})
	case VerbTxn:
		return r.measure(b, &doozerpb.TxnRequest{})
	case VerbList:
		return r.measure(b, &doozerpb.ListRequest{})
	case VerbAwait:
		return r.measure(b, &doozerpb.AwaitRequest{})
	}
	return nil
}

// measure prepares to decode b into m.
func (r *Request) measure(b []byte, m proto.Message) error {
	r.Msg = m
	r.encoded = nil
	size, err := Measure(b, m)
	switch err {
	case nil:
		r.Size += size - len(b)
		r.encoded = b
	case errTooManyElements:
		r.Err = Errorf(doozerpb.Code_BAD_REQUEST, "%v", err)
	default:
		return err
	}
	return nil
}

// readField decodes a field of GetRequest or StatRequest.
func (r *Request) readField(f frame.Field) error {
	switch f.Num {
	case 1:
		r.Path = string(f.Bytes)
	case 2:
		r.Rev = int64(f.Varint)
	case 3:
		r.Local = f.Varint != 0
	}
	return nil
}

// setField decodes a field of SetRequest, and delField one of DelRequest.
func (r *Request) setField(f frame.Field) error {
	switch f.Num {
	case 2:
		r.Value = f.Bytes
	case 3, 4, 5:
		f.Num--
		return r.delField(f)
	case 1:
		r.Path = string(f.Bytes)
	}
	return nil
}

func (r *Request) delField(f frame.Field) error {
	switch f.Num {
	case 1:
		r.Path = string(f.Bytes)
	case 2:
		return frame.EachField(f.Bytes, func(f frame.Field) error {
			switch f.Num {
			case 1:
				r.Cond = doozerpb.If_Kind(int32(f.Varint))
			case 2:
				r.CondRev = int64(f.Varint)
			}
			return nil
		})
	case 3:
		return frame.EachField(f.Bytes, func(f frame.Field) error {
			switch f.Num {
			case 1:
				r.ID.Client = f.Varint
			case 2:
				r.ID.Seq = f.Varint
			case 3:
				r.ID.Ack = f.Varint
			}
			return nil
		})
	case 4:
		r.Text = string(f.Bytes)
	}
	return nil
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
	case doozerpb.If_DIR_UNCHANGED:
		return store.DirUnchanged
	default:
		return ^store.CondKind(0)
	}
}

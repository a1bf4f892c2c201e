package wire

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// This file encodes the most frequent messages directly from the store's events.
// Tests compare each function with the generated code.

// Field numbers from doozer.proto.
const (
	FieldDoHeader      = 1 // DoResponse
	fieldDoResponses   = 2
	FieldDoGoingAway   = 3
	fieldTag           = 1 // Response
	fieldError         = 2
	fieldResultRev     = 2 // SetResponse, DelResponse, TxnResponse, RevResponse, ListResponse
	fieldListFiles     = 3 // ListResponse
	fieldListMore      = 4
	fieldListGaps      = 5
	fieldGetFile       = 2 // GetResponse
	FieldWatchHeader   = 1 // WatchResponse
	FieldWatchKind     = 2
	FieldWatchRev      = 3
	fieldWatchEvents   = 4
	FieldWatchProgress = 5
)

// AppendUint appends a varint field unless v is zero.
func AppendUint(b []byte, num protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, protowire.EncodeTag(num, protowire.VarintType)), v)
}

// UintSize returns how many bytes AppendUint appends. It assumes a tag of one byte, since
// all fields here have numbers below 16.
func UintSize(v uint64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(v)
}

// AppendBytes appends a length-delimited field unless v is empty.
func AppendBytes[T string | []byte](b []byte, num protowire.Number, v T) []byte {
	if len(v) == 0 {
		return b
	}
	b = AppendLen(b, num, len(v))
	return append(b, v...)
}

// BytesSize is like UintSize for AppendBytes and a value of n bytes.
func BytesSize(n int) int {
	if n == 0 {
		return 0
	}
	return 1 + protowire.SizeBytes(n)
}

// AppendLen appends the tag and length of a message field of n bytes.
func AppendLen(b []byte, num protowire.Number, n int) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, protowire.EncodeTag(num, protowire.BytesType)), uint64(n))
}

// fileSize returns the length of e encoded as a File by appendFile.
func fileSize(e *store.Event, value bool) int {
	n := BytesSize(len(e.Path())) + UintSize(uint64(e.Rev)) +
		UintSize(uint64(len(e.Value()))) + UintSize(uint64(e.Time)) +
		BytesSize(len(e.Author())) + BytesSize(len(e.Message())) + 2 + countsSize(e)
	if value {
		n += BytesSize(len(e.Value()))
	}
	return n
}

// appendFile appends e as a File in field num, with or without its value.
func appendFile(b []byte, num protowire.Number, e *store.Event, value bool) []byte {
	b = AppendLen(b, num, fileSize(e, value))
	b = AppendBytes(b, 1, e.Path())
	if value {
		b = AppendBytes(b, 2, e.Value())
	}
	b = AppendUint(b, 3, uint64(e.Rev))
	b = AppendUint(b, 5, uint64(len(e.Value())))
	b = AppendUint(b, 6, uint64(e.Time))
	b = AppendBytes(b, 7, e.Author())
	b = AppendBytes(b, 8, e.Message())
	b = AppendUint(b, 9, 1)
	b = AppendUint(b, 11, uint64(e.Created()))
	return AppendUint(b, 12, uint64(e.Version()))
}

// countsSize returns the encoded length of the creation rev and the version of e.
func countsSize(e *store.Event) int {
	return UintSize(uint64(e.Created())) + UintSize(uint64(e.Version()))
}

// Page is the content of a ListResponse.
type Page struct {
	Rev     int64
	Entries []Entry
	Gaps    []*doozerpb.Gap
	Values  bool // include the values of files
	More    bool
}

// Entry is an entry of a Page. One of its fields is set.
type Entry struct {
	File *store.Event
	Dir  *doozerpb.File
}

// Message returns p as a message without a header.
func (p *Page) Message() *doozerpb.ListResponse {
	m := &doozerpb.ListResponse{Rev: p.Rev, More: p.More, Gaps: p.Gaps, Files: make([]*doozerpb.File, len(p.Entries))}
	for i, e := range p.Entries {
		m.Files[i] = e.Dir
		if e.Dir == nil {
			m.Files[i] = FileOf(e.File, p.Values)
		}
	}
	return m
}

// fileBytes is the memory of a File, apart from its strings and its value.
const fileBytes = 200

// Memory returns the bytes that the result of Message needs, together with its encoding.
func (p *Page) Memory() int { return p.size() + (len(p.Entries)+len(p.Gaps))*fileBytes }

// size returns how many bytes appendTo appends.
func (p *Page) size() int {
	n := UintSize(uint64(p.Rev)) + UintSize(protowire.EncodeBool(p.More))
	for _, e := range p.Entries {
		if e.Dir != nil {
			n += BytesSize(proto.Size(e.Dir))
		} else {
			n += BytesSize(fileSize(e.File, p.Values))
		}
	}
	for _, gap := range p.Gaps {
		n += BytesSize(proto.Size(gap))
	}
	return n
}

// appendTo appends the encoding of p.Message.
func (p *Page) appendTo(b []byte) []byte {
	b = AppendUint(b, fieldResultRev, uint64(p.Rev))
	for _, e := range p.Entries {
		if e.Dir != nil {
			b = appendMessage(b, fieldListFiles, e.Dir, proto.Size(e.Dir))
		} else {
			b = appendFile(b, fieldListFiles, e.File, p.Values)
		}
	}
	b = AppendUint(b, fieldListMore, protowire.EncodeBool(p.More))
	for _, gap := range p.Gaps {
		b = appendMessage(b, fieldListGaps, gap, proto.Size(gap))
	}
	return b
}

// EventSize returns the length of e encoded as an Event.
func EventSize(e *store.Event) int {
	n := BytesSize(len(e.Path())) + UintSize(uint64(e.Rev)) + UintSize(uint64(e.Time)) +
		BytesSize(len(e.Author())) + BytesSize(len(e.Message()))
	if e.Del() {
		return n + 2
	}
	return n + BytesSize(len(e.Value())) + UintSize(uint64(len(e.Value()))) + countsSize(e)
}

// WatchEventBytes returns e encoded as an `events` field of a WatchResponse,
// including the tag.
func WatchEventBytes(e *store.Event) []byte {
	return AppendWatchEvent(make([]byte, 0, BytesSize(EventSize(e))), e)
}

// AppendWatchEvent appends the result of WatchEventBytes to b.
func AppendWatchEvent(b []byte, e *store.Event) []byte {
	b = AppendLen(b, fieldWatchEvents, EventSize(e))
	if e.Del() {
		b = AppendUint(b, 1, uint64(doozerpb.Event_DEL))
	}
	b = AppendBytes(b, 2, e.Path())
	if !e.Del() {
		b = AppendBytes(b, 3, e.Value())
	}
	b = AppendUint(b, 4, uint64(e.Rev))
	b = AppendUint(b, 5, uint64(e.Time))
	b = AppendBytes(b, 6, e.Author())
	b = AppendBytes(b, 7, e.Message())
	b = AppendUint(b, 8, uint64(len(e.Value())))
	b = AppendUint(b, 9, uint64(e.Created()))
	return AppendUint(b, 10, uint64(e.Version()))
}

// Response is the result of a request on a Do stream. If Err is not nil, the
// request failed. Otherwise the verb determines which of the fields below Err is
// set.
type Response struct {
	Tag   uint64
	Verb  Verb
	Start int64 // time at which the request was received, by Server.clock
	Size  int   // of the request, for doStream.release

	Err   *doozerpb.Error
	Rev   int64         // set, del, txn
	Event *store.Event  // get
	Page  *Page         // list
	Msg   proto.Message // all others, without a header; nil for an empty message
}

// EncodedSize returns about as many bytes as AppendResponse appends for res.
func (res *Response) EncodedSize() int {
	switch {
	case res.Err != nil:
		return proto.Size(res.Err)
	case res.Event != nil:
		return fileSize(res.Event, true)
	case res.Page != nil:
		return res.Page.size()
	case res.Msg != nil:
		return proto.Size(res.Msg)
	}
	return 0
}

// AppendResponse appends res, encoded as a `responses` field of a DoResponse.
func AppendResponse(b []byte, res *Response) []byte {
	num := protowire.Number(res.Verb) + firstOp
	// begin appends the start of a Response whose result has n bytes.
	begin := func(n int) []byte {
		return AppendUint(AppendLen(b, fieldDoResponses, UintSize(res.Tag)+1+protowire.SizeBytes(n)), fieldTag, res.Tag)
	}
	n := res.EncodedSize()
	switch {
	case res.Err != nil:
		return appendMessage(begin(n), fieldError, res.Err, n)
	case res.Event != nil:
		n = BytesSize(n)
		return appendFile(AppendLen(begin(n), num, n), fieldGetFile, res.Event, true)
	case res.Page != nil:
		return res.Page.appendTo(AppendLen(begin(n), num, n))
	case res.Msg != nil:
		return appendMessage(begin(n), num, res.Msg, n)
	default:
		n = UintSize(uint64(res.Rev))
		return AppendUint(AppendLen(begin(n), num, n), fieldResultRev, uint64(res.Rev))
	}
}

// appendMessage appends m as field num. size is the result of a call of proto.Size.
func appendMessage(b []byte, num protowire.Number, m proto.Message, size int) []byte {
	// Can't fail, because all strings were checked for valid UTF-8 when received.
	b, _ = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(AppendLen(b, num, size), m)
	return b
}

// FileOf converts e, an existing file, to a File.
func FileOf(e *store.Event, value bool) *doozerpb.File {
	f := &doozerpb.File{
		Path:    e.Path(),
		Rev:     e.Rev,
		Len:     int64(len(e.Value())),
		Time:    e.Time,
		Author:  e.Author(),
		Message: e.Message(),
		Created: e.Created(),
		Version: e.Version(),
		Exists:  true,
	}
	if value {
		f.Value = e.Value()
	}
	return f
}

// FileOfInfo converts i to a File for Stat and List. e is the file's event if the
// value is wanted, otherwise nil.
func FileOfInfo(i store.Info, e *store.Event) *doozerpb.File {
	f := &doozerpb.File{
		Path:    i.Path,
		Rev:     i.Rev,
		IsDir:   i.IsDir,
		Len:     int64(i.Len),
		Time:    i.Time,
		Author:  i.Author,
		Message: i.Message,
		Created: i.Created,
		Version: i.Version,
		Exists:  true,
	}
	if i.IsDir {
		f.Rev, f.Hash = 0, i.Hash
	}
	if e != nil {
		f.Value = e.Value()
	}
	return f
}

// EventOf converts e to an Event, with or without its value.
func EventOf(e *store.Event, value bool) *doozerpb.Event {
	out := &doozerpb.Event{
		Path:    e.Path(),
		Rev:     e.Rev,
		Time:    e.Time,
		Author:  e.Author(),
		Message: e.Message(),
		Created: e.Created(),
		Version: e.Version(),
		Len:     int64(len(e.Value())),
	}
	if e.Del() {
		out.Kind = doozerpb.Event_DEL
	} else if value {
		out.Value = e.Value()
	}
	return out
}

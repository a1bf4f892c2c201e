package pipe

import (
	"testing"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// BenchmarkFrame measures the encoding and decoding per call, without a stream: the
// request of a Set and the response to a Get, with 256 bytes each.
func BenchmarkFrame(b *testing.B) {
	b.Run("encode set", func(b *testing.B) {
		k := &Call{Verb: VerbSet, Path: "/bench/0042/file-0042000", ID: WriteID{Client: 7, Seq: 1000, Ack: 900}}
		value := make([]byte, 256)
		var buf []byte
		b.ReportAllocs()
		for b.Loop() {
			k.EncodeSet(value, nil, "")
			buf = appendRequest(buf[:0], k, 1, 1000)
		}
		b.SetBytes(int64(len(buf)))
	})
	b.Run("decode get", func(b *testing.B) {
		f := &doozerpb.File{Path: "/bench/0042/file-0042000", Value: make([]byte, 256), Len: 256, Rev: 1 << 20, Exists: true}
		data, err := proto.Marshal(&doozerpb.DoResponse{Header: &doozerpb.Header{Rev: 1}, Responses: []*doozerpb.Response{
			{Tag: 1, Result: &doozerpb.Response_Get{Get: &doozerpb.GetResponse{File: f}}},
		}})
		if err != nil {
			b.Fatal(err)
		}
		var d responseBatch
		b.SetBytes(int64(len(data)))
		b.ReportAllocs()
		for b.Loop() {
			if err := d.parse(data); err != nil {
				b.Fatal(err)
			}
			var res doozerpb.GetResponse
			if _, err := decodeInto(d.replies[0], VerbGet, &res); err != nil || res.GetFile().GetLen() != 256 {
				b.Fatal(err)
			}
		}
	})
}

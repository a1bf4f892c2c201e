package client

import (
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"

	"github.com/doozer-store/doozer/internal/testutil/fixtures"
)

// A page must have the same entries as the generated code finds.
func FuzzDecodePage(f *testing.F) {
	seed := []*doozerpb.File{
		{Path: "/a", Value: []byte("v"), Rev: 1, Len: 1, Time: 2, Author: "x", Message: "m", Exists: true},
		{Path: "/b", Rev: 300, Time: -1, Author: "x", Created: 3, Version: 200},
		{Path: "/d", IsDir: true, Len: 3, Hash: 1 << 63},
		{},
	}
	fixtures.CheckFields(f, seed)
	b, _ := proto.Marshal(&doozerpb.ListResponse{Rev: 9, More: true, Files: seed})
	f.Add(b)
	f.Add(b[:len(b)-5])
	f.Fuzz(func(t *testing.T, b []byte) {
		decode := func(b []byte) (p encodedPage, files []File, infos []Info, err error) {
			var e decodedFile
			if err = p.decode(b); err == nil {
				err = p.each(&e, func() bool {
					files = append(files, e.File)
					infos = append(infos, e.info())
					return true
				})
			}
			return p, files, infos, err
		}
		decode(b) // must not panic
		var twin doozerpb.ListResponse
		if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(b, &twin) != nil {
			return
		}
		b, _ = proto.Marshal(&twin)
		p, files, infos, err := decode(b)
		if err != nil || p.rev != twin.Rev || p.more != twin.More || p.entries != len(twin.Files) {
			t.Fatalf("%+v, %v; want %v", p, err, &twin)
		}
		for i, want := range twin.Files {
			if !want.IsDir {
				want.Hash = 0 // nodes send none
			}
			if !reflect.DeepEqual(files[i], fileOf(want)) || infos[i] != infoOf(want) {
				t.Errorf("%+v, %+v; want %v", files[i], infos[i], want)
			}
		}
	})
}

package boot

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
)

// TestWaiterStore compares lockWaiterStore with its twin, the client.
func TestWaiterStore(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		c.start("a", "b", "c")
		c.ready()
		ctx := t.Context()
		n := c.nodes["a"]
		db := c.open("doozer:?stay=named&ca=" + n.Addr())
		st := lockWaiterStore{db, n.server.InProcessAPI()}
		var rev int64
		for _, path := range []string{"/q/1", "/q/2", "/q/2", "/q/3"} {
			var err error
			if rev, err = db.Set(ctx, path, []byte("value"), client.Message("why")); err != nil {
				t.Fatal(err)
			}
		}

		var header, wantHeader client.Header
		file, err := st.Get(ctx, "/q/2", client.Served(func(h client.Header) { header = h }))
		wantFile, wantErr := db.Get(ctx, "/q/2", client.Served(func(h client.Header) { wantHeader = h }))
		if err != nil || wantErr != nil || !reflect.DeepEqual(file, wantFile) {
			t.Errorf("Get = %+v, %v; want %+v, %v", file, err, wantFile, wantErr)
		}
		if header.Rev < rev || header.Node != wantHeader.Node || header.Leader != wantHeader.Leader {
			t.Errorf("Get has the header %+v, want %+v", header, wantHeader)
		}

		for _, tt := range []struct {
			name    string
			request client.Await
			err     error
		}{
			{"timeout", client.Await{For: time.Second}, nil},
			{"few enough", client.Await{For: time.Second, AtMost: 2}, nil},
			{"another newest file", client.Await{For: time.Second, Known: "/q/1"}, nil},
			{"unchanged", client.Await{If: []client.Cond{client.Unchanged("/q/3", rev)}}, nil},
			{"changed", client.Await{If: []client.Cond{client.Unchanged("/q/3", rev-1)}}, client.ErrRevMismatch},
			{"missing", client.Await{If: []client.Cond{client.Missing("/none")}}, nil},
		} {
			tt.request.Glob = "/q/*"
			tt.request.Before = rev
			got, err := st.Await(ctx, tt.request)
			want, wantErr := db.Await(ctx, tt.request)
			got.Rev, want.Rev = min(got.Rev, rev), min(want.Rev, rev) // the nodes write files too
			if !errors.Is(err, tt.err) || !errors.Is(wantErr, tt.err) || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: Await = %+v, %v; want %+v, %v", tt.name, got, err, want, wantErr)
			}
		}
	})
}

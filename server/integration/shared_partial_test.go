package integration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/boot"
)

// partialPaths are the files of TestPartialLists. /p/x is a file or a directory.
var partialPaths = []string{"/p/a", "/p/b/1", "/p/b/2", "/p/b-c", "/p/hot", "/p/x", "/p/x/1", "/p/z/hot", "/p/z/q"}

// moment is the state of /p at a rev, and a time at which it had that state.
type moment struct {
	rev   int64
	time  time.Time
	files map[string]string
}

// writeAtRandom fills the history, mostly with two busy files, which share transactions with the
// others. It returns every state.
func writeAtRandom(t *testing.T, db *client.Client, r *rand.Rand) (past []moment) {
	files := map[string]string{}
	for i := range 150 {
		txn := client.Txn{Do: []client.Op{client.SetOp([]string{"/p/hot", "/p/z/hot"}[r.IntN(2)], fmt.Append(nil, i))}}
		if r.IntN(4) == 0 {
			other := client.Op{Path: partialPaths[r.IntN(len(partialPaths))], Del: r.IntN(2) == 0}
			if !other.Del {
				other.Value = fmt.Append(nil, i)
			}
			txn.Do = append(txn.Do, other)[r.IntN(2):]
		}
		rev, err := db.Txn(t.Context(), txn)
		if err != nil {
			continue // the file is missing, or in the way
		}
		files = maps.Clone(files)
		for _, op := range txn.Do {
			files[op.Path] = string(op.Value)
			if op.Del {
				delete(files, op.Path)
			}
		}
		time.Sleep(10 * time.Millisecond)
		past = append(past, moment{rev, time.Now(), files})
		time.Sleep(10 * time.Millisecond)
	}
	return past
}

// checkWalk compares a partial walk at rev with the state m, and returns its paths and gaps.
func checkWalk(t *testing.T, db *client.Client, rev int64, m moment) (paths []string, gaps []client.Gap) {
	t.Helper()
	missing := maps.Clone(m.files)
	for f, err := range db.Walk(t.Context(), "/p/**", client.AtRev(rev), client.Partial(func(g client.Gap) { gaps = append(gaps, g) })) {
		if err != nil || missing[f.Path] != string(f.Value) {
			t.Fatalf("%s at rev %d for rev %d: %q, %v; want %q", f.Path, rev, m.rev, f.Value, err, missing[f.Path])
		}
		delete(missing, f.Path)
		paths = append(paths, f.Path)
	}
	for path := range missing {
		covers := func(g client.Gap) bool { return g.Path == path || g.Dir && strings.HasPrefix(path, g.Path+"/") }
		if !slices.ContainsFunc(gaps, covers) {
			t.Fatalf("%s at rev %d for rev %d is missing, but the gaps are %v", path, rev, m.rev, gaps)
		}
	}
	return paths, gaps
}

// TestPartialLists reads every rev and time of a small history. Each file
// must be right, or in a gap.
func TestPartialLists(t *testing.T) {
	o := doozertest.Options{Configure: func(c *boot.Config) { c.History = 60 }}
	known := 0 // files beside gaps
	for i := range need.Size[uint64](1, 3) {
		seed := need.Seed() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
				db := c.Client()
				for _, m := range writeAtRandom(t, db, rand.New(rand.NewPCG(seed, 80))) {
					paths, gaps := checkWalk(t, db, m.rev, m)
					rev, err := db.RevAt(t.Context(), "/p/**", m.time)
					if err != nil {
						t.Fatal(err)
					}
					if then, _ := checkWalk(t, db, rev, m); !slices.Equal(then, paths) {
						t.Fatalf("the time of rev %d has the files %q, but the rev %q", m.rev, then, paths)
					}
					known += min(len(paths), len(gaps))
				}
			})
		})
	}
	if known == 0 {
		t.Error("no list was partial")
	}
}

func dialRPC(t *testing.T, c *doozertest.Cluster) doozerpb.DoozerClient {
	conn, err := grpc.NewClient("passthrough:///"+c.Nodes()[0].Addr(), grpc.WithContextDialer(c.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return doozerpb.NewDoozerClient(conn)
}

// TestPartialRefusals checks that nodes reject contradictory requests.
func TestPartialRefusals(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		rpc := dialRPC(t, c)
		for want, req := range map[string]*doozerpb.ListRequest{
			"needs a glob":     {Dir: "/p", Partial: true},
			"need partial":     {Glob: "/p/**", GapsOnly: true},
			"needs the rev -1": {Glob: "/p/**", Partial: true, Time: 1},
			"be negative":      {Glob: "/p/**", Partial: true, Rev: -1},
		} {
			stream, err := rpc.List(t.Context(), req)
			if err == nil {
				_, err = stream.Recv()
			}
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%v: %v, want %q", req, err, want)
			}
		}
	})
}

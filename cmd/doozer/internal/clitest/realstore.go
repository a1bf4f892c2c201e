package clitest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// RealStore is a real node to which a test writes random changes.
type RealStore struct {
	*testbed.Cluster
	DB   *client.Client
	Rand *rand.Rand // only for the test's goroutine
	t    *testing.T
}

// StartRealStore starts a node with the given flags, and logs the seed of Rand.
func StartRealStore(t *testing.T, flags ...string) *RealStore {
	t.Helper()
	seed := need.Seed()
	t.Logf("seed %d", seed)
	c := StartReal(t, 1, flags...)
	return &RealStore{Cluster: c, DB: c.Client(), Rand: rand.New(rand.NewPCG(seed, 0)), t: t}
}

// Write makes n changes with three concurrent clients. Rejected changes don't
// count.
func (s *RealStore) Write(n int) {
	var wg sync.WaitGroup
	for range 3 {
		rnd := rand.New(rand.NewPCG(s.Rand.Uint64(), 0))
		wg.Go(func() {
			path := func() string { return fmt.Sprintf("/f/%d%s", rnd.IntN(12), []string{"", "/a", "/b/c"}[rnd.IntN(3)]) }
			for range n / 3 {
				switch rnd.IntN(4) {
				case 0:
					_, _ = s.DB.Del(context.Background(), path())
				case 1:
					_, _ = s.DB.Txn(context.Background(), client.Txn{Message: "two", Do: []client.Op{client.SetOp(path(), nil), client.DelOp(path())}})
				default:
					_, _ = s.DB.Set(context.Background(), path(), []byte(strings.Repeat("x", rnd.IntN(2000))), client.Message(fmt.Sprint(rnd.IntN(9))))
				}
			}
		})
	}
	wg.Wait()
}

// Rev returns the current rev.
func (s *RealStore) Rev() int64 {
	s.t.Helper()
	rev, err := s.DB.Rev(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return rev
}

// Txn applies ops, and returns their rev.
func (s *RealStore) Txn(ops ...client.Op) int64 {
	s.t.Helper()
	rev, err := s.DB.Txn(s.t.Context(), client.Txn{Do: ops})
	if err != nil {
		s.t.Fatal(err)
	}
	return rev
}

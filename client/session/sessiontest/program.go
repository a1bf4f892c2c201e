// Package sessiontest (internal to doozer) opens sessions for tests of packages that use them.
// The tests run in a testing/synctest bubble and use a fakestore.Store.
package sessiontest

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
)

// TTL is the TTL of the sessions that Start opens.
const TTL = 10 * time.Second

// Program is a simulated program: a client of the store with its own session.
type Program struct {
	*session.Session
	Client *fakestore.Client
}

// Start opens a session that uses the bubble's clock. opts override the defaults.
// When the test ends, Start removes all faults from the client and closes the
// session.
func Start(t testing.TB, st *fakestore.Store, opts ...session.Option) *Program {
	t.Helper()
	c := st.Client()
	opts = append([]session.Option{session.TTL(TTL), session.Anonymous()}, opts...)
	s, err := session.Open(t.Context(), c, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Fault(nil)
		c.Heal()
		s.Close()
		c.WaitLate()
	})
	return &Program{s, c}
}

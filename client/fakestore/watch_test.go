package fakestore

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
)

// An event ends its step if the rest of its transaction does not match the glob.
func TestWatchOfPartOfATransaction(t *testing.T) {
	Bubble(t, func(t *testing.T, st *Store) {
		c := st.Client()
		time.AfterFunc(time.Second, func() {
			c.Txn(t.Context(), client.Txn{Do: []client.Op{client.SetOp("/a/1", nil), client.SetOp("/a/2", nil), client.SetOp("/b", nil)}})
		})
		for ev, err := range c.Watch(t.Context(), "/a/*") {
			if err != nil || ev.More != (ev.Path == "/a/1") {
				t.Errorf("%+v, %v", ev, err)
			}
			if ev.Path != "/a/1" {
				break
			}
		}
	})
}

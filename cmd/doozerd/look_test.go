package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
)

func TestLookKeepsSilentSessions(t *testing.T) {
	options := doozertest.Options{Configure: func(c *boot.Config) { *c = forLook(*c) }}
	doozertest.Run(t, options, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		path := session.PathOf(strings.Repeat("d", 32))
		if _, err := db.Set(t.Context(), path, []byte(`{"v":1,"ttl_ms":15000}`)); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(3 * time.Minute)
		if _, err := db.Get(t.Context(), path); err != nil {
			t.Error(err)
		}
	})
}

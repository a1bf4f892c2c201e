package main

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

func TestCompleteNames(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		s, err := session.Open(t.Context(), n.DB)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if _, err := lock.Acquire(t.Context(), s, "db/migrate"); err != nil {
			t.Fatal(err)
		}
		if _, err := election.Campaign(t.Context(), s, "nightly", ""); err != nil {
			t.Fatal(err)
		}
		for _, line := range []string{
			"access add web --read /app --out web.key",
			"redis init --group cache", "redis init --group shop",
			"set /redis/cache/node/r1 {}", "set /redis/shop/node/r2 {}",
		} {
			clitest.Step{Line: line, Stderr: ".*"}.On(t, n)
		}
		saveAs(t, "in/sub/file", "")
		saveAs(t, "in/file", "")
		for line, want := range map[string]string{
			"lock ''":                      "db/migrate nightly",
			"elect n":                      "nightly",
			"lock nightly -- ''":           "",
			"cluster remove ''":            "a",
			"cluster swap a ''":            "a",
			"access show ''":               "web",
			"access rm -a web.key ''":      "",
			"redis status --group ''":      "cache shop",
			"redis switch -g shop --to ''": "r2",
			"redis promote ''":             "r1 r2",
			"dump /r":                      "/redis/",
			"wait /r":                      "/redis/",
			"find /r":                      "/redis/",
			"cp /a /r":                     "/redis/",
			"mv /a /r":                     "/redis/",
			"mv /r":                        "/redis",
			"del -r ''":                    "/ctl /lock /redis /session",
			"apply i":                      "in",
			"apply in/":                    "in/sub",
			"apply in /app ''":             "",
			"diff /a /r":                   "/redis/",
			"set /a /r":                    "",
			"watch /a -- /r":               "",
			"access can web read /r":       "/redis/",
			"access add web --read /r":     "/redis/",
			"load - --under /r":            "/redis/",
			"get -o ''":                    "text json",
			"log /r":                       "/redis/",
		} {
			out := n.Do("", clitest.Words(t, "__complete "+line)...).Stdout.String()
			names, _, _ := strings.Cut(out, ":") // a directive for the shell follows
			if got := strings.Join(strings.Fields(names), " "); got != want {
				t.Errorf("%s completes to %q, want %q", line, got, want)
			}
		}
	})
}

package cli

import "testing"

func TestWithPorts(t *testing.T) {
	t.Chdir(t.TempDir())
	for target, want := range map[string]string{
		"":                            "",
		"a":                           "a:8046",
		"a:1":                         "a:1",
		"a, b:2,10.0.0.3,":            "a:8046,b:2,10.0.0.3:8046,",
		"::1":                         "[::1]:8046",
		"[::1]":                       "[::1]:8046",
		"[::1]:1":                     "[::1]:1",
		"a:":                          "a:",
		"8046":                        "8046",
		"a;b":                         "a;b",
		":1":                          ":1",
		"./web.key":                   "./web.key",
		"keys/web":                    "keys/web",
		"web.key":                     "web.key",
		"web.node":                    "web.node",
		"http://a":                    "http://a",
		"doozer:":                     "doozer:",
		"doozer:?ca=a&ca=b:2&key=k":   "doozer:?ca=a:8046&ca=b:2&key=k",
		"doozer:?ca=%5B%3A%3A1%5D:80": "doozer:?ca=%5B%3A%3A1%5D:80",
	} {
		if got := withPorts(target); got != want {
			t.Errorf("%q = %q, want %q", target, got, want)
		}
	}
}

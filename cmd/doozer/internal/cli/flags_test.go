package cli

import (
	"testing"
	"time"

	"github.com/spf13/pflag"
)

// A flag accepts good values, rejects bad ones, and formats an accepted value as
// the user would write it.
func TestFlags(t *testing.T) {
	tests := []struct {
		name string
		flag func() pflag.Value
		good map[string]string
		bad  []string
	}{
		{
			"rev", func() pflag.Value { return new(RevFlag) },
			map[string]string{"1": "1", "007": "7", "9223372036854775807": "9223372036854775807"},
			[]string{"", "0", "-1", "x", "1.5", "9223372036854775808"},
		},
		{
			"format", func() pflag.Value { return new(FormatFlag) },
			map[string]string{"text": "text", "json": "json"},
			[]string{"", "JSON", "yaml"},
		},
		{
			"timeout", func() pflag.Value { return new(TimeoutFlag) },
			map[string]string{"1s": "1s", "1500ms": "1.5s"},
			[]string{"", "0", "0s", "-1s", "10", "soon"},
		},
		{
			"count", func() pflag.Value { return new(CountFlag) },
			map[string]string{"1": "1", "4294967295": "4294967295"},
			[]string{"", "0", "-1", "x", "4294967296"},
		},
	}
	for _, tt := range tests {
		for in, want := range tt.good {
			f := tt.flag()
			if err := f.Set(in); err != nil || f.String() != want {
				t.Errorf("%s: Set(%q): %v, then %q, want %q", tt.name, in, err, f.String(), want)
			}
		}
		for _, in := range tt.bad {
			f := tt.flag()
			before := f.String()
			if err := f.Set(in); err == nil || f.String() != before {
				t.Errorf("%s: Set(%q): %v, then %q", tt.name, in, err, f.String())
			}
		}
	}
}

// A --timeout on the command line limits a watch, even if it equals the default.
func TestTimeoutGiven(t *testing.T) {
	f := TimeoutFlag{Limit: defaultTimeout}
	if f.Given {
		t.Error("Given is true for the default")
	}
	if err := f.Set(defaultTimeout.String()); err != nil || !f.Given || f.Limit != 10*time.Second {
		t.Errorf("%v, %v", f, err)
	}
}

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
		"doozer":                      "doozer:8046",
		"doozer:8046,b":               "doozer:8046,b:8046",
		"doozer:":                     "doozer:",
		"doozer:?ca=a&ca=b:2&key=k":   "doozer:?ca=a:8046&ca=b:2&key=k",
		"doozer:?ca=%5B%3A%3A1%5D:80": "doozer:?ca=%5B%3A%3A1%5D:80",
	} {
		if got := withPorts(target); got != want {
			t.Errorf("%q = %q, want %q", target, got, want)
		}
	}
}

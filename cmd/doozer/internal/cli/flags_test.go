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

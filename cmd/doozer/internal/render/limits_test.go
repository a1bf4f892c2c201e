package render

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

func TestLargeNumbersFail(t *testing.T) {
	for _, text := range []string{
		`{{until 2000000000}}`,
		`{{until -2000000000}}`,
		`{{range 1000001}}{{end}}`,
		`{{repeat 2000000000 "abc"}}`,
		`{{indent 2000000000 "a"}}`,
		`{{repeat 1000 "\n" | nindent 100000 | len}}`,
		`{{until 1000 | join (repeat 100000 " ") | len}}`,
		`{{range 2}}{{repeat 34000000 "a"}}{{end}}`,
		`{{$s := repeat 1000000 "a"}}{{$l := list}}{{range 100}}{{$l = append $l $s}}{{end}}`,
		`{{$o := until 10000}}{{range 100}}{{$o = dict "a" $o "b" $o}}{{end}}`,
	} {
		if _, err := evaluate(t, text); err == nil || !strings.HasSuffix(err.Error(), limitHint) {
			t.Errorf("%s: error %v, want that of a limit", text, err)
		}
	}
}

// A loop or a recursive template can repeat each of these steps. It must fail before it has made
// its result, and without an assignment.
func TestEnlargedValuesFail(t *testing.T) {
	need.Slow(t)
	for _, c := range []struct{ char, step string }{
		{"a", `printf "%s%s" $s $s`},
		{"a", `printf "%[1]s%[1]s" $s`},
		{`\`, `printf "%q" $s`},
		{"a", `print $s $s`},
		{"a", `toString (list $s $s)`},
		{"a", `join "" (list $s $s)`},
		{"a", `concat (list $s) (list $s)`},
		{"'", `shellQuote $s`},
		{"<", `html $s`},
		{"a", `b64enc $s`},
		{`\`, `quote $s`},
		{`\`, `toJson $s`},
		{"a", `toPrettyJson (list $s $s)`},
		{"a", `regexReplaceAll "a" "aa" $s`},
	} {
		_, err := evaluate(t, fmt.Sprintf(`{{$s := repeat %d %q}}{{%s | len}}`, 50<<20, c.char, c.step))
		if !errors.Is(err, largeValueError{}) {
			t.Errorf("%s: error %v, want that of the limit", c.step, err)
		}
	}
}

// A template that prints nothing must stop too, at the limit and when its context is done.
func TestSilentLoopsStop(t *testing.T) {
	for _, text := range []string{
		`{{range 5}}{{range 5}}{{$_ := env "A"}}{{end}}{{end}}`,
		`{{block "b" 25}}{{$_ := env "A"}}{{if .}}{{template "b" sub . 1}}{{end}}{{end}}`,
	} {
		tmpl, _, err := parseTemplate("t", text)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ex := &execution{ctx: ctx, getenv: func(string) string {
			cancel()
			return ""
		}}
		if _, err := ex.text(tmpl); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: error %v after an interrupt", text, err)
		}
		out := &limitedBuffer{ctx: t.Context(), rounds: maxRounds - 20}
		if err := tmpl.Funcs(ex.funcs()).Execute(out, nil); !errors.Is(err, errTooManyRounds) {
			t.Errorf("%s: error %v at the limit", text, err)
		}
	}
}

func TestTooManyReads(t *testing.T) {
	ex := &execution{isDependency: map[string]bool{}}
	for i := range maxReads + 1 {
		if err := ex.addDependency(onlyGlob(fmt.Sprint("/", i%maxReads))); err != nil {
			t.Fatal(err)
		}
	}
	if err := ex.addDependency(onlyGlob("/more")); !errors.Is(err, errTooManyReads) || len(ex.dependencies) > 0 {
		t.Errorf("error %v, with %d paths to watch", err, len(ex.dependencies))
	}
}

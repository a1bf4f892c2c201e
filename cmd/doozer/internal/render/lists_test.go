package render

import (
	"runtime"
	"strings"
	"testing"
)

// allocated returns the bytes that the process allocates during f.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestListsAreValues(t *testing.T) {
	const start = `{{$l := list}}{{range 5}}{{$l = append $l .}}{{end}}`
	for text, want := range map[string]string{
		`{{$a := append $l "a"}}{{$b := append $l "b"}}{{$l}}{{$a}}{{$b}}`:       `[0,1,2,3,4][0,1,2,3,4,"a"][0,1,2,3,4,"b"]`,
		`{{$a := concat $l (list 7) $l}}{{$b := concat $l $l}}{{$a}}{{len $b}}`:  `[0,1,2,3,4,7,0,1,2,3,4]10`,
		`{{$a := append (slice $l 0 2) "a"}}{{$a}}{{$l}}`:                        `[0,1,"a"][0,1,2,3,4]`,
		`{{$a := concat $l}}{{$b := append $a 5}}{{append $l 6}}{{$b}}`:          `[0,1,2,3,4,6][0,1,2,3,4,5]`,
		`{{append (until 1) (list)}}{{concat}}{{slice $l 4}}{{slice "abc" 1 2}}`: `[0,[]][][4]b`,
		`{{slice $l 0 6}}`:  "out of range",
		`{{slice $l 2 1}}`:  "out of range",
		`{{append "a" 1}}`:  "not a list",
		`{{concat $l "a"}}`: "not a list",
	} {
		got, err := evaluate(t, start+text)
		if err == nil && string(got) != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %s, %v; want %s", text, got, err, want)
		}
	}
}

// Copies of the list would take 800 MB.
func TestAppendDoesNotCopy(t *testing.T) {
	for _, step := range []string{`append $l .`, `concat $l (list .)`} {
		bytes := allocated(func() {
			got, err := evaluate(t, `{{$l := list}}{{range 10000}}{{$l = `+step+`}}{{end}}{{len $l}}`)
			if string(got) != "10000" {
				t.Errorf("%s: got %s, %v", step, got, err)
			}
		})
		if bytes > 100<<20 {
			t.Errorf("%s has allocated %d MiB", step, bytes>>20)
		}
	}
}

// An assignment must not visit the elements of a list that append has measured.
func TestAppendRemembersTheSize(t *testing.T) {
	list, err := extend([]any{"abc"}, "de")
	if err != nil {
		t.Fatal(err)
	}
	want := spaceAfter(maxValue(), []any{"abc", "de"})
	list[0] = "" // only a visit would notice that
	if got := spaceAfter(maxValue(), list); got != want {
		t.Errorf("%d bytes are left, want %d", got, want)
	}
}

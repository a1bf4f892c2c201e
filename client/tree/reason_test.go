package tree

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/doozer-store/doozer/store"
)

func TestReason(t *testing.T) {
	for message, want := range map[string]Reason{
		"":                                   {},
		"why\nnot":                           {Text: "why\nnot"},
		"(work continues)":                   {Text: "(work continues)"},
		"not copied from cluster aa, rev 7!": {Text: "not copied from cluster aa, rev 7!"},
		"copied from cluster aa, rev 7":      {Source: "aa", SourceRev: 7},
		"(apply /a (b) continues)":           {Continues: "apply /a (b)"},
		"why (part 12, since rev 30)":        {Text: "why", Part: 12, First: 30},
		"a; b; copied from cluster aa, rev 7 (part 2, since rev 9) (load continues)": {
			Text: "a; b", Source: "aa", SourceRev: 7, Part: 2, First: 9, Continues: "load",
		},
	} {
		if got := ParseReason(message); got != want || want.String() != message {
			t.Errorf("%q is %#v; want %#v, which is %q", message, got, want, want)
		}
	}
}

func TestLongReasonKeepsItsFields(t *testing.T) {
	message := Reason{Text: strings.Repeat("é", store.MaxMessage/2), Source: "aa", SourceRev: 7}.String()
	marked := Operation{"load", message}.Reason(Revs{9}, false)
	r := ParseReason(marked)
	if len(marked) > store.MaxMessage || !utf8.ValidString(marked) || r.Source != "aa" || r.First != 9 || r.Continues != "load" {
		t.Errorf("%d bytes that end in %q", len(marked), marked[len(marked)-100:])
	}
}

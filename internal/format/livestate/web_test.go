package livestate_test

import (
	"testing"

	"github.com/doozer-store/doozer/internal/format/livestate"
)

func TestWebOwner(t *testing.T) {
	for session, want := range map[string]string{
		`{"by":"a","epoch":1}`:       "a",
		`{"by":"a","EpOcH":1}`:       "a",
		`{"by":"a","\u0065poch":1}`:  "a",
		`{"by":"a","epoch":0}`:       "",
		`{"by":"a","who":"epoch"}`:   "",
		`{"by":"a","ttl_ms":15000}`:  "",
		`{"by":"a","epoch":1} extra`: "",
	} {
		if got := livestate.WebOwner([]byte(session)); got != want {
			t.Errorf("WebOwner(%s) = %q, want %q", session, got, want)
		}
	}
}

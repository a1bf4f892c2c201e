package access

import "testing"

// A caller learns the limits only of directories in which it writes.
func TestWritesIn(t *testing.T) {
	r, err := Parse("web", "read /**\nwrite /team/web/**\nwrite /pub/*/in\nexcept /team/web/secret\n")
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{
		"/": true, "/team": true, "/team/web": true, "/team/web/a": true, "/pub": true,
		"/team/db": false, "/team/web/secret": false, "/team/web/secret/a": false, "/pub/a/private": false,
	} {
		if r.Permit().WritesIn(dir) != want {
			t.Errorf("%s: %v", dir, !want)
		}
	}
	if (Permit{}).WritesIn("/") {
		t.Error("a caller without rights writes")
	}
}

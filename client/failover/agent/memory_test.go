package agent

import (
	"testing"

	"github.com/doozer-store/doozer/client/failover"
)

// TestMemoryOfCopies checks that the append-only file is recorded as old, also on
// disk, from a full copy until the end of the rewrite that follows it.
func TestMemoryOfCopies(t *testing.T) {
	const at, other = "host:1", "host:2"
	type step struct {
		what              string
		run, source, link string // no source: a master
		received          int64
		writing, old      bool
	}
	for name, steps := range map[string][]step{
		"a copy": {
			{"it starts", "1", at, "down", 0, false, false},
			{"it has the copy", "1", at, "up", 100, true, true},
			{"it is promoted", "1", "", "", 100, true, true},
			{"its file is complete", "1", "", "", 100, false, false},
		},
		"a copy that arrives before it is loaded": {
			{"it has received the copy", "1", at, "sync", 100, false, false},
			{"it has loaded the copy", "1", at, "up", 100, true, true},
		},
		"a copy between two checks without a link": {
			{"it starts", "1", at, "down", 0, false, false},
			{"it has the copy and no link", "1", at, "down", 100, true, false},
			{"it is promoted", "1", "", "", 100, true, true},
		},
		"a copy from another master": {
			{"a replica", "1", at, "up", 100, false, false},
			{"the other's copy", "1", other, "up", 200, true, true},
			{"the link breaks", "1", other, "down", 200, true, true},
			{"its file is complete", "1", other, "up", 200, false, false},
		},
		"a rewrite of a master": {
			{"a master", "1", "", "", 100, false, false},
			{"it rewrites its file", "1", "", "", 100, true, false},
		},
		"a rewrite just after the first promotion": {
			{"it starts", "1", at, "down", 0, false, false},
			{"it is promoted", "1", "", "", 0, true, false},
		},
		"a rewrite just after a failover": {
			{"a replica", "1", at, "up", 100, false, false},
			{"its master is lost", "1", at, "down", 200, false, false},
			{"it is promoted", "1", "", "", 200, true, false},
		},
		"no file for a while": {
			{"a master", "1", "", "", 0, false, false},
			{"the file is off", "1", "", "", 0, false, true},
			{"the file is on", "1", "", "", 0, true, true},
			{"its file is complete", "1", "", "", 0, false, false},
		},
		"another process": {
			{"a master", "1", "", "", 100, false, false},
			{"a replica", "2", at, "up", 100, true, true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			m := openPositionFile(dir)
			for _, s := range steps {
				own := failover.Own{RunID: s.run, ReplID: "r", Log: s.what != "the file is off", Master: s.source == "", Source: s.source, Link: s.link}
				if err := m.update(&own, s.writing, s.received); err != nil {
					t.Fatal(err)
				}
				if file := openPositionFile(dir).last; file.Old != s.old || s.old && file.RunID != s.run && file != (position{Old: true}) {
					t.Errorf("%s: %+v", s.what, file)
				}
			}
		})
	}
}

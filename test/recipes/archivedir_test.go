package recipes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// TestArchiveCopyToDirectory checks the guards of the copy's script. Each failed run must leave
// the stamp and the copy as they were.
func TestArchiveCopyToDirectory(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "rclone")
	programs.DependOn(t, "../../packaging/systemd")
	s := newStageFor(t, "backup.md", testbed.Options{Nodes: 1})
	script, err := filepath.Abs("../../packaging/systemd/doozer-archive-copy")
	if err != nil {
		t.Fatal(err)
	}
	s.setup += "unset ${!RCLONE_@}; export TMPDIR=$PWD RCLONE_CONFIG=/dev/null; copy() { " + script + " $1 $PWD/share stamp; }\n"
	record := func(dir, values string) {
		stop := s.start("doozer archive " + dir)
		defer stop()
		s.until(".gz\n", s.output("ls "+dir))
		rev := s.run("for v in " + values + "; do doozer set /a $v; done | tail -n 1")
		s.until(`"rev":`+strings.TrimSpace(rev)+",", s.output("cat "+dir+"/*.mark"))
	}
	wantFailure := func(line, want string) {
		t.Helper()
		const state = "stat -c %y stamp; cksum share/*/*.{gz,changes,mark}"
		before := s.run(state)
		s.expect("! "+line, want)
		if after := s.run(state); after != before {
			t.Errorf("%s has changed\n%s\nto\n%s", line, before, after)
		}
	}
	s.node.Kill()
	s.run("cp -a " + s.node.DataDir() + " image")
	s.node.Restart()
	record("one", "1 2 3 4 5 6")
	s.run("copy one")

	// This rclone breaks off its upload, and reports whether another run could have begun.
	s.write("broken/rclone", `#!/bin/bash
[ $1 = copyto ] || PATH=${PATH#*:} exec rclone "$@"
: >"${@: -1}"
flock -n one true || echo locked
exit 1
`)
	s.run("truncate -s -1 share/*/*.changes")
	wantFailure("PATH=$PWD/broken:$PATH copy one", "locked")
	s.expect(script+" one :local:share stamp && doozerd verify share/*", "whole")

	// The archiver moves to a new machine, where it finds the store's clock ahead.
	record("two", "7")
	s.write("ahead/doozer", `#!/bin/bash
PATH=${PATH#*:} doozer "$@" | sed 's/"until":"20/"until":"21/'
`)
	s.run("PATH=$PWD/ahead:$PATH copy two && ! test stamp -nt two/*.mark")

	s.node.Kill()
	s.node.Wipe()
	if err := os.Rename(filepath.Join(s.dir, "image"), s.node.DataDir()); err != nil {
		t.Fatal(err)
	}
	s.node.Restart()
	record("three", "a")
	wantFailure("copy three", "use another bucket")
	record("three", "{a..p}") // passes the old revs
	wantFailure("copy three", "different histories")

	// The marks of older versions have only a rev to compare.
	s.run(`echo '{"doozer_mark":1,"rev":1000}' >"$(echo share/*)/old.mark"`)
	wantFailure("copy two", "has rev 1000")
}

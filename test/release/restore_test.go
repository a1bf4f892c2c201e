package release

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// archiveFile contains an archive of a release's data: a backup, and later changes
// that write more files.
const archiveFile = "archive.tar.gz"

// archivedFiles is the number of files written after the backup.
const archivedFiles = 20

func archivedFile(i int) (path, value string) {
	return fmt.Sprintf("/archived/%d", i), strings.Repeat(fmt.Sprint(i), i)
}

// TestRecordArchive archives a release's data with the programs of this tree. It
// runs after TestRecord.
func TestRecordArchive(t *testing.T) {
	need.Tier(t, need.All)
	dir := Recording()
	if dir == "" {
		return
	}
	now := buildCurrent(t)
	c := reopen(t, dir, now.doozerd)
	tmp := t.TempDir()
	archive := filepath.Join(tmp, "archive")
	p, err := testbed.StartProcess(filepath.Join(tmp, "log"), now.doozer, "-a", c.URI(), "archive", archive)
	if err != nil {
		t.Fatal(err)
	}
	waitArchived(t, now, archive, saved(t, dir).rev)
	rev := int64(0)
	for i := range archivedFiles {
		path, value := archivedFile(i)
		if rev, err = c.Client().Set(testContext(t), path, []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	waitArchived(t, now, archive, rev)
	p.Signal(syscall.SIGTERM)
	testbed.Eventually(t, readLimit, "the archiver exits", func() (bool, string) { return !p.Running(), "" })
	tar := exec.Command("tar", "--format=pax", "--pax-option=delete=atime,delete=ctime",
		"--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0", "-c", ".")
	tar.Dir = archive
	data, err := tar.Output()
	if err == nil {
		err = pack(filepath.Join(dir, archiveFile), data)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// waitArchived waits until an archive can restore rev.
func waitArchived(t *testing.T, now programs, archive string, rev int64) {
	t.Helper()
	testbed.Eventually(t, readLimit, fmt.Sprintf("the archive has rev %d", rev), func() (bool, string) {
		list := play(t, "", now, "doozer archive --list -o json "+archive+" | jq .to").output
		var to int64
		_, err := fmt.Sscan(list, &to)
		return err == nil && to >= rev, list
	})
}

// TestRestore restores the archive of each release twice: to the recorded rev, and
// to the end.
func TestRestore(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	now := buildCurrent(t)
	for _, release := range releasesWith(t, archiveFile) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			unpack(t, filepath.Join(release, archiveFile), dir)
			was := saved(t, release)
			for _, to := range []string{fmt.Sprint("--to ", was.rev), ""} {
				cl, _ := restore(t, now, dir, to)
				is := valuesOf(read(t, cl, 0))
				if to == "" {
					for i := range archivedFiles {
						path, value := archivedFile(i)
						if f, err := cl.Get(testContext(t), path); err != nil || string(f.Value) != value {
							t.Errorf("restored to the end: %s is %q, %v", path, f.Value, err)
						}
					}
					is = slices.DeleteFunc(is, func(line string) bool { return strings.HasPrefix(line, `"/archived/`) })
				}
				if want := valuesOf(was); !slices.Equal(is, want) {
					t.Errorf("restored with %q: files differ: %s", to, difference(want, is))
				}
			}
		})
	}
}

// restore creates a node from an archive or a backup. It returns a client and the node's
// address.
func restore(t *testing.T, now programs, archive, to string) (*client.Client, string) {
	t.Helper()
	dir := t.TempDir()
	addr := loopback.Addr(t)
	if got := play(t, "", now, fmt.Sprintf("doozerd restore --from %s %s --name a --data-dir %s/data", archive, to, dir)); got.status != 0 {
		t.Fatalf("restore %s: status %d: %s", to, got.status, got.output)
	}
	p, err := testbed.StartProcess(filepath.Join(dir, "log"), now.doozerd, "--name", "a", "--data-dir", filepath.Join(dir, "data"),
		"--listen", addr, "--peer-listen", loopback.Addr(t), "--web", "false")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	var cl *client.Client
	testbed.Eventually(t, readLimit, "the restored node serves", func() (bool, string) {
		cl, err = client.Open(testContext(t), addr)
		return err == nil, fmt.Sprint(err, testbed.Tail(filepath.Join(dir, "log"), 5))
	})
	t.Cleanup(func() { cl.Close() })
	return cl, addr
}

// valuesOf lists users' files without their revs, which a restore changes.
func valuesOf(c contents) (lines []string) {
	for _, line := range c.files {
		path, rest, _ := cutQuoted(line) // paths are quoted
		_, rest, _ = strings.Cut(strings.TrimSpace(rest), " ")
		if !strings.HasPrefix(path, `"/ctl/`) && !isSession(line) {
			lines = append(lines, path+" "+rest)
		}
	}
	return lines
}

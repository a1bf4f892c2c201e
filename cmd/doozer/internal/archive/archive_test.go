package archive

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/bulk"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

var program = clitest.Of(Register, bulk.Register, files.Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// TestArchiveAlive checks that --list distinguishes a running archiver from a
// stopped one, even if the store does not change. The result must not depend on
// when the archiver started.
func TestArchiveAlive(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/a", "x")
		dir := filepath.Join(t.TempDir(), "archive")
		age := func() time.Duration {
			t.Helper()
			var r rangeJSON
			inv := n.Do("", "archive", dir, "--list", "-o", "json")
			if err := json.Unmarshal(inv.Stdout.Bytes(), &r); err != nil {
				t.Fatalf("%v: %s%s", err, &inv.Stdout, &inv.Stderr)
			}
			until, err := time.Parse(time.RFC3339Nano, r.Until)
			if err != nil {
				t.Fatal(err)
			}
			return time.Since(until)
		}
		for range 2 {
			a := n.Start(t, "archive", dir)
			for range 3 {
				synctest.Sleep(20 * time.Second)
				if got := age(); got < 0 || got > 5*time.Second {
					t.Errorf("while the archiver runs, the archive ends %v ago", got)
				}
			}
			a.End(t)
			synctest.Sleep(time.Minute)
			if got := age(); got < time.Minute {
				t.Errorf("a minute after the archiver stopped, the archive ends %v ago", got)
			}
		}
	})
}

// archivedStore is a store to which a test writes, while it starts and kills archivers.
type archivedStore struct {
	*clitest.RealStore
	t   *testing.T
	dir string
}

func newArchiving(t *testing.T, flags ...string) *archivedStore {
	t.Helper()
	return &archivedStore{RealStore: clitest.StartRealStore(t, flags...), t: t, dir: filepath.Join(t.TempDir(), "archive")}
}

// TestRealArchive writes an archive under load and kills its archivers at random
// times. Then it restores the store from the archive at a hundred random revs, and
// compares each result with the state of the running store at that rev.
func TestRealArchive(t *testing.T) {
	t.Parallel()
	a := newArchiving(t)
	for round := range 6 {
		list := []*exec.Cmd{a.start()}
		if round%4 == 1 {
			list = append(list, a.start())
		}
		a.Write(100 + a.Rand.IntN(200))
		if round%2 == 0 {
			a.caughtUp() // otherwise all archivers might be killed before they write anything
		}
		a.Write(1 + a.Rand.IntN(100))
		for _, cmd := range list {
			cmd.Process.Kill()
			cmd.Wait()
		}
		a.Write(a.Rand.IntN(100)) // while no archiver runs
	}
	last := a.start()
	a.Write(100)
	a.caughtUp()
	last.Process.Signal(syscall.SIGTERM)
	if err := last.Wait(); err != nil || !strings.Contains(fmt.Sprint(last.Stderr), "continuing after rev ") {
		t.Errorf("stopped archiver: %v, %s", err, last.Stderr)
	}
	a.restore()
}

// TestRealArchiveOutrun stops an archiver for so long that the store no longer has
// the missing history. The next archiver reports the gap, and revs before it can
// still be restored. An archiver of another cluster rejects the directory.
func TestRealArchiveOutrun(t *testing.T) {
	t.Parallel()
	a := newArchiving(t, "--history", "100")
	first := a.start()
	a.caughtUp()
	a.Write(30)
	a.caughtUp()
	first.Process.Kill()
	first.Wait()
	end := a.Rev()
	var oldest int64
	for oldest <= end+20 {
		a.Write(90)
		var err error
		if oldest, _, err = a.DB.Window(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	second := a.start()
	a.caughtUp()
	second.Process.Signal(syscall.SIGTERM)
	if err := second.Wait(); err != nil || !strings.Contains(fmt.Sprint(second.Stderr), "the changes in between are missing") {
		t.Errorf("%v, %s", err, second.Stderr)
	}
	d, err := archive.Open(a.dir)
	if err != nil {
		t.Fatal(err)
	}
	if st, _ := restored(t, d, end); st.Rev() != end {
		t.Errorf("restored to rev %d, want %d", st.Rev(), end)
	}
	if _, err := d.Plan(archive.Target{Rev: end + 10}); err == nil || !strings.Contains(err.Error(), "is not in the archive") {
		t.Errorf("missing rev: %v", err)
	}
	clitest.KillAll(a.Cluster)
	clitest.StartOn(t, a.Node("a"), t.TempDir())
	clitest.Step{
		Line:   "archive " + a.dir,
		Status: 2,
		Stderr: `doozer: archive .* belongs to another cluster; use another directory\n`,
	}.Check(t, program, a.URI())
}

// start starts an archiver.
func (a *archivedStore) start() *exec.Cmd {
	cmd := clitest.Command(a.t, "-a", a.URI(), "archive", a.dir, "--every", "500ms", "--keep", "1h")
	cmd.Stderr = &strings.Builder{}
	if err := cmd.Start(); err != nil {
		a.t.Fatal(err)
	}
	return cmd
}

// caughtUp waits until the archive contains the current rev.
func (a *archivedStore) caughtUp() {
	a.t.Helper()
	rev := a.Rev()
	clitest.Until(a.Cluster, fmt.Sprintf("the archive has rev %d", rev), func() (bool, string) {
		d, err := archive.Open(a.dir)
		if err != nil {
			return false, err.Error()
		}
		list := d.Ranges()
		return len(list) > 0 && list[len(list)-1].To >= rev, fmt.Sprint(list)
	})
}

// restore restores random revs in this process, and one more with doozerd.
func (a *archivedStore) restore() {
	t := a.t
	d, err := archive.Open(a.dir)
	if err != nil {
		t.Fatal(err)
	}
	list := d.Ranges()
	if len(list) != 1 || list[0].From != d.Backups[0].Rev {
		t.Fatalf("the archive has gaps: %v", list)
	}
	t.Logf("%d backups, revs %d to %d", len(d.Backups), list[0].From, list[0].To)
	replayed := 0
	for range 100 {
		rev := list[0].From + a.Rand.Int64N(list[0].To-list[0].From+1)
		st, n := restored(t, d, rev)
		replayed += n
		if got, want := treeOf(t, st), a.treeAt(rev); got != want {
			t.Fatalf("restored to rev %d:\n%s\nwant\n%s", rev, got, want)
		}
	}
	if replayed == 0 {
		t.Error("no restore needed changes")
	}
	rev := list[0].From + a.Rand.Int64N(list[0].To-list[0].From+1)
	inv := program.Do(a.URI(), "", "dump", "--plain", "/f/**", "--rev", fmt.Sprint(rev))
	if out := clitest.Doozerd(t, 0, "verify", a.dir); !strings.HasPrefix(out, fmt.Sprintf("archive  whole, %d backups and ", len(d.Backups))) {
		t.Errorf("verify: %s", out)
	}
	a.look(rev, inv.Stdout.String())
	fresh := filepath.Join(t.TempDir(), "restored")
	clitest.KillAll(a.Cluster)
	clitest.Doozerd(t, 0, "restore", "--from", a.dir, "--to", fmt.Sprint(rev), "--data-dir", fresh, "--name", "a")
	clitest.StartOn(t, a.Node("a"), fresh)
	clitest.Step{Line: "dump --plain /f/**", Stdout: regexp.QuoteMeta(inv.Stdout.String())}.Check(t, program, a.URI())
}

// look serves the archive at rev, and compares its dump with want.
func (a *archivedStore) look(rev int64, want string) {
	t := a.t
	tmp := a.t.TempDir()
	bin := clitest.Server(t)
	cmd := exec.Command(bin, "look", a.dir, "--to", fmt.Sprint(rev))
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	out, errs := &output.Buffer{}, &output.Buffer{}
	cmd.Stdout, cmd.Stderr = out, errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	target := regexp.MustCompile(`DOOZER_URI='(.*)'`)
	clitest.Until(a.Cluster, "the archive is served", func() (bool, string) { return target.MatchString(out.String()), out.String() + errs.String() })
	uri := target.FindStringSubmatch(out.String())[1]
	clitest.Step{Line: "dump --plain /f/**", Stdout: regexp.QuoteMeta(want)}.Check(t, program, uri)
	clitest.Step{Line: "set /f/new x", Stdout: `\d+\n`}.Check(t, program, uri)
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("look: %v, %s", err, errs)
	}
	if names := clitest.Entries(t, tmp); len(names) != 0 {
		t.Errorf("files remain after look: %q", names)
	}
}

// restored returns the store as it was at rev, and the number of changes that were
// applied to the backup.
func restored(t *testing.T, d *archive.Dir, rev int64) (*store.Store, int) {
	t.Helper()
	plan, err := d.Plan(archive.Target{Rev: rev})
	if err != nil {
		t.Fatal(err)
	}
	in, err := backup.Open(t.Context(), plan.Backup.Path, "")
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	_, st, err := state.LoadBackup(in.Reader, nil)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for c, err := range plan.Changes() {
		if err == nil {
			err = st.Replay(c.Rev, c.Time, &c.Command)
		}
		if err != nil {
			t.Fatalf("rev %d: %v", rev, err)
		}
		n++
	}
	return st, n
}

const treeLine = "%s %d %d %q %q %x\n"

// treeOf describes all files of a store.
func treeOf(t *testing.T, st *store.Store) string {
	var out strings.Builder
	all, _ := store.CompileGlob("/**") // a valid glob
	scan := store.Scan{Visits: 1 << 30}
	_, err := st.Find(all, &scan, func(e *store.Event) bool {
		fmt.Fprintf(&out, treeLine, e.Path(), e.Rev, e.Time, e.Author(), e.Message(), sha256.Sum256(e.Value()))
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// treeAt describes all files of the running store at rev.
func (a *archivedStore) treeAt(rev int64) string {
	var out strings.Builder
	for f, err := range a.DB.Walk(a.t.Context(), "/**", client.AtRev(rev)) {
		if err != nil {
			a.t.Fatal(err)
		}
		fmt.Fprintf(&out, treeLine, f.Path, f.Rev, f.Time.UnixNano(), f.Author, f.Message, sha256.Sum256(f.Value))
	}
	return out.String()
}

// Users of other programs write 6m for six months.
func TestKeepBelowEvery(t *testing.T) {
	step := clitest.Step{Line: "archive " + t.TempDir() + " --keep 6m", Status: cli.StatusUsage, Stderr: `(?s).*shorter than --every 6h.*--keep 180d.*`}
	step.Check(t, clitest.Of(Register), "127.0.0.1:1")
}

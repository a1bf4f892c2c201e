package restore_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/sequence"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/restore"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// filesOf returns the values of the files that match glob in a restored data directory.
func filesOf(t *testing.T, dir, glob string) map[string]string {
	t.Helper()
	values := map[string]string{}
	storeOf(t, dir).Each(glob, func(e *store.Event) { values[e.Path()] = string(e.Value()) })
	return values
}

// storeOf returns the store in a restored data directory.
func storeOf(t *testing.T, dir string) *store.Store {
	t.Helper()
	db, err := checkpoint.Open(filepath.Join(dir, datadir.StateFile), checkpoint.Options{})
	must(t, err)
	defer db.Close()
	st, err := state.LoadRecords(nil, db.Meta().Index, db.Load)
	must(t, err)
	return st
}

// TestRestoreToEarlierMoment restores the moment before some credentials were revoked. The
// archive has three change files: one up to that moment, one without a revocation, and the last.
func TestRestoreToEarlierMoment(t *testing.T) {
	const expiry = " until 2040-01-01T00:00:00Z"
	before := map[string]string{
		"gone":     "cert   a\nadmin\n",
		"rotated":  "cert   b\ncert   c\nread   /a\n",
		"expiring": "cert   d\n",
		"same":     "# a comment\ncert e\n",
		"demoted":  "cert g\nadmin\n",
	}
	after := map[string]string{"rotated": "cert c\ncert new\nadmin\n", "expiring": "cert d" + expiry + "\n", "intruder": "cert f\nadmin\n"}
	after["demoted"] = "cert g\nread /**\nexcept /a\n"
	want := map[string]string{
		access.Dir + "/rotated":  "cert   c\nread   /a\n",
		access.Dir + "/expiring": "cert   d" + expiry + "\n",
		access.Dir + "/demoted":  "cert   g\nread   /**\nexcept /a\n",
		access.Dir + "/same":     before["same"],
	}
	wantRevoked := []string{"demoted: access to /a", "demoted: admin", "expiring: cert d after 2040-01-01T00:00:00Z", "gone", "rotated: cert b"}

	dir := t.TempDir()
	lastBackup := t.TempDir()
	var rev int64
	var moment time.Time
	doozertest.Run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		set := func(path, value string) int64 {
			rev, err := db.Set(t.Context(), path, []byte(value))
			must(t, err)
			return rev
		}
		record := func(dir string, write func()) {
			stop := startArchiver(t, &archive.Archiver{DB: db, Dir: dir, Every: time.Hour})
			write()
			synctest.Sleep(settle)
			must(t, stop())
		}
		record(dir, func() {
			order, err := sequence.Open(db, "order", 1) // makes the restore write
			must(t, err)
			_, err = order.Next(t.Context())
			must(t, err)
			for name, text := range before {
				rev = set(access.Dir+"/"+name, text)
			}
			moment = time.Now()
		})
		record(dir, func() { set("/a", "") })
		record(dir, func() {
			for name, text := range after {
				set(access.Dir+"/"+name, text)
			}
			_, err := db.Del(t.Context(), access.Dir+"/gone")
			must(t, err)
		})
		record(lastBackup, func() {})
	})
	changes := filesIn(dir, "*.changes")
	withHole := without(t, dir, filepath.Base(changes[1]))
	onlyInBackup := without(t, dir, filepath.Base(changes[2]))
	backup := filesIn(lastBackup, "*.backup.gz")[0]
	must(t, os.Link(backup, filepath.Join(onlyInBackup, filepath.Base(backup))))

	for name, o := range map[string]restore.Options{
		"backup":                {From: backup, Rev: rev},
		"backup at a time":      {From: backup, Time: moment},
		"archive":               {From: dir, Rev: rev},
		"copy at a time":        {From: dir, Time: moment, Copy: true},
		"behind a hole":         {From: withHole, Rev: rev},
		"in a following backup": {From: onlyInBackup, Rev: rev},
	} {
		o.DataDir = t.TempDir()
		r, err := restore.FromBackup(t.Context(), o)
		must(t, err)
		if got := filesOf(t, o.DataDir, access.Dir+"/*"); !maps.Equal(got, want) {
			t.Errorf("%s: rules %q, want %q", name, got, want)
		}
		if slices.Sort(r.Revoked); !slices.Equal(r.Revoked, wantRevoked) || len(r.Identities) != len(want) {
			t.Errorf("%s: revoked %q and kept %q, want to revoke %q", name, r.Revoked, r.Identities, wantRevoked)
		}
		if r.Time.After(moment) || r.Time.Before(moment.Add(-time.Second)) {
			t.Errorf("%s: the data is as of %v, want %v", name, r.Time, moment)
		}
	}

	look, err := restore.FromBackup(t.Context(), restore.Options{From: dir, Rev: rev, Copy: true, SameRevs: true, DataDir: t.TempDir()})
	if err != nil || len(look.Identities) != len(before) || look.Revoked != nil {
		t.Errorf("a copy for inspection: %+v, %v; want all rules of its moment", look, err)
	}

	for _, from := range []string{dir, backup} {
		_, err := restore.FromBackup(t.Context(), restore.Options{From: from, Time: moment.Add(time.Hour), DataDir: t.TempDir()})
		if err == nil || !strings.Contains(err.Error(), "omit --to") {
			t.Errorf("a time after the end of %s: %v, want a refusal", from, err)
		}
	}

	_, verifyErr := restore.VerifyArchive(withHole)
	_, restoreErr := restore.FromBackup(t.Context(), restore.Options{From: withHole, DataDir: t.TempDir()})
	_, timeErr := restore.FromBackup(t.Context(), restore.Options{From: withHole, Time: moment.Add(time.Hour), DataDir: t.TempDir()})
	for _, err := range []error{verifyErr, restoreErr, timeErr} {
		if want := fmt.Sprint("--to ", rev); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("with a hole: %v, want an error that names %s", err, want)
		}
	}
}

// TestSecondRestore restores Monday by mistake, works on, and then restores Wednesday.
func TestSecondRestore(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	var wednesday int64
	doozertest.Run(t, doozertest.Options{Nodes: 1, Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		// day writes rules, and deletes those without a text.
		day := func(rules map[string]string) (rev int64) {
			stop := startArchiver(t, &archive.Archiver{DB: db, Dir: dir, Every: time.Hour})
			for name, text := range rules {
				op := client.SetOp(access.Dir+"/"+name, []byte(text))
				if text == "" {
					op = client.DelOp(op.Path)
				}
				var err error
				rev, err = db.Txn(t.Context(), client.Txn{Do: []client.Op{op}})
				must(t, err)
			}
			synctest.Sleep(settle)
			must(t, stop())
			time.Sleep(time.Hour)
			return rev
		}
		day(map[string]string{"back": "cert a\n"})
		monday := day(map[string]string{
			"back": "", "rotated": "cert b\nread /a\n", "lost": "cert c\n", "fired": "cert d\n", "demoted": "cert e\ncert f\nwrite /a\n",
		})
		wednesday = day(map[string]string{
			"back": "cert a\n", "rotated": "cert g\nread /b\n", "new": "cert h\n", "again": "cert i\nread /a\n", "brief": "cert j\n",
		})
		day(map[string]string{"brief": ""})

		n := c.Nodes()[0]
		n.Stop()
		must(t, os.RemoveAll(n.Dir()))
		_, err := restore.FromBackup(t.Context(), restore.Options{From: dir, Rev: monday, DataDir: n.Dir(), Revoke: []string{"lost"}})
		must(t, err)
		n.Restart()
		n.WaitReady()
		day(map[string]string{"again": "cert k\n", "fired": ""})
		day(map[string]string{"demoted": "cert e\nread /a\n"})
	})

	o := restore.Options{From: dir, Rev: wednesday, DataDir: t.TempDir()}
	r, err := restore.FromBackup(t.Context(), o)
	must(t, err)
	want := []string{"brief", "demoted: cert f", "demoted: write /a", "fired", "lost"}
	if !slices.Equal(r.Revoked, want) || r.Warnings != nil {
		t.Errorf("revoked %q with the warnings %q, want %q", r.Revoked, r.Warnings, want)
	}
	if want := []string{"again", "back", "demoted", "new", "rotated"}; !slices.Equal(r.Identities, want) {
		t.Errorf("kept %q, want %q", r.Identities, want)
	}
	// The way back leads to the old rights, but not to a revoked credential.
	e, failure := storeOf(t, o.DataDir).Get(access.Dir+"/demoted", r.Unrevoked)
	if failure != nil {
		t.Fatal(failure)
	}
	if got, want := string(e.Value()), "cert   e\nwrite  /a\n"; got != want {
		t.Errorf("the rule at rev %d is %q, want %q", r.Unrevoked, got, want)
	}
}

package life

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/restore"
)

// restores is the number of moments that are restored at the end.
const restores = 6

// pastState is a state of the company's files.
type pastState struct {
	rev  int64
	time time.Time // of that rev
	sum  [sha256.Size]byte
}

func (w *world) archiveDir() string { return filepath.Join(w.dir, "archive") }

// backupPeriod is the archiver's --every. With a day of 24 hours, it is the default.
func (p plan) backupPeriod() time.Duration { return p.day / 4 }

// routineLine matches what an archiver prints when all is well.
var routineLine = regexp.MustCompile(`(: rev \d+, \d+ files|: deleted)$`)

// archiverSaid logs a line of the archiver.
func (w *world) archiverSaid(line string) {
	if routineLine.MatchString(line) {
		w.logger("archiver").Info(line)
	} else {
		w.logger("archiver").Warn(line)
	}
}

// takeMoment remembers the state after the counter's last write.
func (w *world) takeMoment() {
	f, err := w.admin.Get(w.ctx, countFile)
	if !w.ok("take a moment", err) {
		return
	}
	sum, err := w.checksum(w.admin, f.Rev)
	if w.ok("take a moment", err) {
		w.moments = append(w.moments, pastState{f.Rev, f.Time, sum})
	}
}

func (w *world) checksum(db *client.Client, rev int64) ([sha256.Size]byte, error) {
	files, err := w.read(db, company, rev)
	return sha256.Sum256(fmt.Append(nil, files)), err // fmt sorts the keys
}

// checkArchive verifies the archive, and restores the oldest moment that it must have and
// some random ones. The programs have stopped.
func (w *world) checkArchive() {
	verified, err := restore.VerifyArchive(w.archiveDir())
	w.must(err)
	if len(verified.Ranges) != 1 || len(verified.Warnings) > 0 {
		w.t.Errorf("the archive has the ranges %v and the warnings %q", verified.Ranges, verified.Warnings)
	}
	kept := slices.DeleteFunc(w.moments, func(m pastState) bool {
		age := time.Since(m.time)
		return age > w.keep || age < time.Minute
	})
	if len(kept) == 0 {
		w.t.Fatal("there is no moment to restore")
	}
	w.checkRestore(kept[0], restore.Options{Rev: kept[0].rev})
	for i := range restores - 1 {
		m := kept[w.rand.IntN(len(kept))]
		if i%2 == 0 {
			w.checkRestore(m, restore.Options{Time: m.time})
		} else {
			w.checkRestore(m, restore.Options{Rev: m.rev})
		}
	}
}

// checkRestore restores a past state, which o selects, and reads it at a new node.
func (w *world) checkRestore(m pastState, o restore.Options) {
	o.From = w.archiveDir()
	o.DataDir = filepath.Join(w.dir, "restored")
	o.Copy = true
	o.SameRevs = true
	defer os.RemoveAll(o.DataDir)
	ctx := w.t.Context()
	restored, err := restore.FromBackup(ctx, o)
	w.must(err)
	// Several revs may have the same time.
	if restored.Rev < m.rev || restored.Time.After(m.time) {
		w.t.Errorf("the restore of rev %d at %v ends with rev %d at %v", m.rev, m.time, restored.Rev, restored.Time)
	}

	wires := memnet.Ports{Net: new(memnet.Net)}
	n, err := boot.Start(boot.Config{
		Name: restored.Name, DataDir: o.DataDir, Insecure: true,
		Network: wires, Listen: wires.Free(), Web: "false",
	})
	w.must(err)
	defer n.Stop(ctx)
	w.must(n.Ready(ctx))
	db, err := client.Open(ctx, n.Addr(), client.WithDialOptions(grpc.WithContextDialer(wires.Dial)))
	w.must(err)
	defer db.Close()
	sum, err := w.checksum(db, m.rev)
	w.must(err)
	if sum != m.sum {
		w.t.Errorf("the restore of rev %d has other files than the cluster had", m.rev)
	}
}

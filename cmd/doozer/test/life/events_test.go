package life

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
)

// event is something that happens to the cluster, with what the operator does about it.
type event struct {
	name string
	mark string // in the picture
	// run returns when the fault has been fixed. If atNode is set, it concerns the given node.
	run    func(*world, node)
	atNode bool
	// alerts have to fire. No other may.
	alerts []string
	// calm is set if the event is mostly a long wait.
	calm bool
}

const (
	// restartDelay is the RestartSec of the systemd unit.
	restartDelay = 2 * time.Second
	// reactionTime is the time until a person has fixed a fault.
	reactionTime = 8 * time.Minute
	// scrubLimit is the time within which a node finds damage.
	scrubLimit = 31 * time.Hour
)

var (
	rollingRestart = &event{name: "rolling restart", mark: "R", run: restartAll}
	crash          = &event{name: "crash", mark: "C", run: crashAndRestart, atNode: true}
	newKeys        = &event{name: "new keys", mark: "K", run: rotateKeys}
	largeDeletion  = &event{name: "large deletion", mark: "D", run: importAndDelete}
	leakedSecret   = &event{name: "forget", mark: "X", run: leakAndForget}

	frozenMachine = &event{
		name: "frozen machine", mark: "F", run: freeze, atNode: true,
		alerts: []string{"DoozerNodeDown", "DoozerPeerMissing"},
	}
	replacedMachine = &event{
		name: "replaced machine", mark: "M", run: replaceMachine, atNode: true,
		alerts: []string{"DoozerNodeDown", "DoozerPeerMissing"},
	}
	quickReplacement = &event{name: "quick replacement", mark: "Q", run: replaceAtOnce, atNode: true}
	brokenLink       = &event{
		name: "broken link", mark: "L", run: breakLink, atNode: true,
		alerts: []string{"DoozerWarning"},
	}
	slowDisk = &event{
		name: "slow disk", mark: "S", run: slowDownDisk, atNode: true,
		alerts: []string{"DoozerSlowDisk"},
	}
	flipAndReboot = &event{
		name: "flipped bit and reboot", mark: "B", run: flipBeforeReboot, atNode: true,
		alerts: []string{repairAlert},
	}
	silentFlip = &event{
		name: "flipped bit", mark: "b", run: flipUntilScrub, atNode: true, calm: true,
		alerts: []string{repairAlert},
	}
)

// briefEvents are all events but silentFlip, which takes a day, and the variant quickReplacement.
var briefEvents = []*event{
	rollingRestart, crash, frozenMachine, brokenLink, slowDisk, flipAndReboot, replacedMachine, newKeys, largeDeletion, leakedSecret,
}

// restartAll follows docs/cluster.md, "Stop and reboot".
func restartAll(w *world, _ node) {
	for _, n := range w.site.nodes() {
		w.counter.hurry()
		w.harmed.Store(n.Name(), true)
		n.Stop()
		n.Start()
		w.await("the next node may be stopped", w.mayStop)
	}
}

func crashAndRestart(w *world, n node) {
	w.counter.hurry()
	n.Crash()
	w.sleep(restartDelay)
	n.Start()
}

func freeze(w *world, n node) {
	w.counter.hurry()
	n.Freeze()
	w.sleep(reactionTime)
	w.counter.hurry()
	n.Thaw()
}

// rotateKeys follows docs/security.md, "Rotate keys", for all nodes and for the servers.
func rotateKeys(w *world, _ node) {
	w.counter.hurry()
	_, err := keys.Renew(filepath.Dir(w.site.adminKey()), nil)
	w.must(err)

	const rulePath = "/ctl/access/app"
	old := w.doozer("get", rulePath)
	w.doozer("access", "add", "app", "--new-key", "--out", w.key("new"))
	w.must(os.Rename(w.key("new"), w.key("app")))
	rule := w.doozer("get", rulePath)
	for line := range strings.Lines(old) {
		if strings.HasPrefix(line, "key ") {
			rule = strings.Replace(rule, line, "", 1)
		}
	}
	w.doozer("set", rulePath, rule)
}

// importAndDelete creates and deletes half as many files as the history has revs.
func importAndDelete(w *world, _ node) {
	dir := fmt.Sprint("/import/", w.rand.Uint32())
	const batch = 500
	for first := 0; first < int(w.history/2); first += batch {
		var txn client.Txn
		for i := first; i < first+batch; i++ {
			txn.Do = append(txn.Do, client.SetOp(fmt.Sprintf("%s/%d/%d", dir, i%100, i), bytes.Repeat([]byte("x"), 100)))
		}
		_, err := w.admin.Txn(w.ctx, txn)
		w.must(err)
	}
	w.sleep(time.Minute)
	w.counter.hurry()
	w.doozer("del", "-r", dir)
	w.sleep(2 * time.Minute) // until the history may drop it
}

// leakAndForget follows docs/security.md, "A secret has leaked".
func leakAndForget(w *world, _ node) {
	const path = "/debug/env"
	secret := fmt.Sprint("password=", w.rand.Uint64())
	w.doozer("set", path, secret)
	w.sleep(time.Minute)
	w.counter.hurry()
	w.doozer("del", path)
	w.doozer("forget", path, "-m", "it had a password")
	for _, n := range w.site.nodes() {
		eachFile(n.Dir(), func(path string, _ fs.FileInfo) {
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(secret)) {
				w.failf("%s still has the secret", path)
			}
		})
	}
}

// eachFile calls f for the files below dir, except those that vanish meanwhile.
func eachFile(dir string, f func(path string, info fs.FileInfo)) {
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			f(path, info)
		}
		return nil
	})
}

// flipBeforeReboot lets a node find damage when it starts.
func flipBeforeReboot(w *world, n node) {
	w.counter.hurry()
	n.Crash()
	w.flipBit(n)
	w.sleep(restartDelay)
	n.Start()
	w.repairedAt = time.Now()
	w.await("all nodes are ready", w.allReady)

	// docs/troubleshooting.md says to delete that directory after a check of the disk.
	setAside, err := filepath.Glob(filepath.Join(n.Dir(), "damaged-*"))
	w.must(err)
	for _, dir := range setAside {
		w.must(os.RemoveAll(dir))
	}
}

// flipUntilScrub lets a running node find damage.
func flipUntilScrub(w *world, n node) {
	repairs := func() string {
		report, _ := os.ReadFile(filepath.Join(n.Dir(), "repairs.json"))
		return string(report)
	}
	before := repairs()
	w.flipBit(n)
	deadline := time.Now().Add(scrubLimit)
	for repairs() == before && w.sleep(time.Minute) {
		if time.Now().After(deadline) {
			w.failf("%s has not found its flipped bit", n.Name())
			return
		}
	}
	w.repairedAt = time.Now()
}

// flipBit flips a random bit in the first batches of the newest segment of a node's log.
func (w *world) flipBit(n node) {
	segments, err := filepath.Glob(filepath.Join(n.Dir(), "log", "*.wal"))
	w.must(err)
	f, err := os.OpenFile(slices.Max(segments), os.O_RDWR, 0)
	w.must(err)
	defer f.Close()
	start := make([]byte, 16<<10)
	_, err = f.ReadAt(start, 0)
	w.must(err)
	at := w.rand.IntN(len(start))
	for start[at] == 0 { // it may be unused
		at = w.rand.IntN(len(start))
	}
	_, err = f.WriteAt([]byte{start[at] ^ 1<<w.rand.IntN(8)}, int64(at))
	w.must(err)
}

package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/datadir"
)

// damageFor is the default of Config.For in runs with damage. Such runs are short, so that
// many seeds can run, and have their faults at shorter intervals.
const damageFor = 2 * time.Second

// useDamageProfile changes the settings for a run with damage.
func (w *world) useDamageProfile() {
	s := &w.set
	s.damageMajority = w.cfg.Seed%10 == 0
	if s.nodes == 1 && !s.damageMajority {
		s.nodes = 3
	}
	s.membersChange = true
	s.restores = false
	s.faultGap /= 3
	s.controlGap = 200 * time.Millisecond
	s.timing.ReadyAfter = 500 * time.Millisecond
}

// startDamage damages a disk at random times until the faults end, and at least once.
func (f *faults) startDamage() {
	w := f.w
	for range w.uniform(1, 4) {
		w.after(w.cfg.For-w.between(time.Millisecond, w.cfg.For), func() {
			victims := 1
			if w.set.damageMajority {
				victims = w.uniform(1, len(w.nodes))
			}
			for range victims {
				f.damage(f.randomNode())
			}
		})
	}
}

// damage stops a node, and damages its disk before it starts again.
func (f *faults) damage(n *node) {
	w := f.w
	if n.setAside == datadir.MaxDamagedDirs || len(w.disks) > maxID-5 {
		return
	}
	if !w.canDamage(n) {
		if !w.set.damageMajority {
			return
		}
		w.overDamaged = true
	}
	n.kill(w.chance(0.5))
	n.bootLater(time.Millisecond, time.Second)
	what := n.disk.damage()
	if what == "" {
		return
	}
	w.tracef("node %d is damaged: %s", n.id, what)
	w.mix(12, n.id)
	w.result.Damaged++
	n.disk.damaged = true
}

// namesWithoutData returns the names of the nodes whose disk is lost, or may be damaged.
func (w *world) namesWithoutData() map[string]bool {
	lost := map[string]bool{}
	for _, a := range w.control.nodes {
		if n := w.node(a.id); n == nil || n.disk.damaged {
			lost[a.name] = true
		}
	}
	return lost
}

// canDamage reports whether the lost disks and that of n are a minority, both of the current
// voters and of the next ones.
func (w *world) canDamage(n *node) bool {
	m := w.truth.members.last()
	for at := range w.truth.members.changes {
		if at.index > m.Index && len(m.Voters) != w.control.size {
			return false
		}
	}
	voters := min(len(m.Voters), w.control.size)
	if m.Joint() {
		voters = min(voters, len(m.Outgoing))
	}
	lost := w.namesWithoutData()
	if a := w.control.node(n.id); a != nil {
		lost[a.name] = true
	}
	return 2*len(lost) < voters
}

// damage damages the disk of a stopped node, and describes how. It returns "" if it has
// changed nothing.
func (d *disk) damage() string {
	w := d.n.w
	if d.erased && d.damaged {
		return "" // more damage could destroy the only trace
	}
	d.erased = false
	switch kind := w.rng.IntN(10); {
	case kind == 0:
		d.badState = &checkpoint.CorruptError{Path: datadir.StateFile, Reason: "a block fails its checksum"}
		return "a block of the checkpoint"
	case kind == 1 && d.previous != nil:
		d.image = d.previous // bbolt uses its other meta page
		return "the checkpoint is the previous one"
	}
	segments := slices.DeleteFunc(d.fs.Files(), func(name string) bool { return !strings.HasSuffix(name, ".wal") })
	if len(segments) == 0 {
		return ""
	}
	name := pick(w, segments...)
	data, _ := d.fs.ReadFile(name) // it exists
	if len(data) == 0 {
		return ""
	}
	at := w.rng.IntN(min(len(data), len(strings.TrimRight(string(data), "\x00"))+faultfs.SectorSize))
	switch w.rng.IntN(8) {
	case 0:
		d.fs.WriteFile(name, data[:at])
		return fmt.Sprintf("%s is cut at %d", name, at)
	case 1:
		d.fs.WriteFile(name, nil)
		return name + " is empty"
	case 2:
		return d.erase(name+" is deleted", func(fs *faultfs.MemFS) {
			fs.SetFault(nil)
			_ = errors.Join(fs.Remove(name), fs.SyncDir(logDir)) // it exists
		})
	case 3, 4:
		at -= at % faultfs.SectorSize
		clear(data[at:min(len(data), at+pick(w, 1, 8)*faultfs.SectorSize)])
		return d.erase(fmt.Sprintf("%s has zeros at %d", name, at), func(fs *faultfs.MemFS) { fs.WriteFile(name, data) })
	}
	data[at] ^= 1 << w.rng.IntN(8)
	d.fs.WriteFile(name, data)
	return fmt.Sprintf("%s has a wrong bit at %d", name, at)
}

// erase applies a change that erases a part of the log, and returns what. If the end of the
// log would vanish without a trace, which is outside the guarantees, erase does nothing and
// returns "".
func (d *disk) erase(what string, change func(*faultfs.MemFS)) string {
	before := d.endOfLog(copyOf(d.fs))
	if before == "" {
		return "" // earlier damage hides the effect
	}
	trial := copyOf(d.fs)
	change(trial)
	if after := d.endOfLog(trial); after != "" && after != before && !d.n.w.cfg.Misbehavior.VanishedEnd {
		d.n.w.result.Traceless++
		return ""
	}
	change(d.fs)
	d.erased = true
	return what
}

// endOfLog describes the end of the log in fs. It returns "" if the log does not open
// without a repair.
func (d *disk) endOfLog(fs *faultfs.MemFS) string {
	log, err := wal.Open(d.n.logOptions(fs))
	if err != nil {
		return ""
	}
	defer log.Close()
	last, _ := log.LastIndex()
	term, _ := log.Term(last)
	hs := log.HardState()
	return fmt.Sprint(last, term, hs.GetTerm(), hs.GetVote(), hs.GetCommit())
}

func copyOf(fs *faultfs.MemFS) *faultfs.MemFS {
	clone := faultfs.New()
	for _, name := range fs.Files() {
		data, _ := fs.ReadFile(name) // it exists
		clone.WriteFile(name, data)
	}
	return clone
}

// foundDamage handles a start that has failed with damage, like server/boot: the node asks
// the others for a majority. If it finds none, it is started again later.
func (n *node) foundDamage(err error) {
	w := n.w
	w.tracef("node %d finds damage: %v", n.id, err)
	n.disk.damaged = true // a read error looks like a bad sector
	n.refuses = !n.disk.hadFault()
	n.kill(n.disk.cut)
	n.bootLater(300*time.Millisecond, time.Second)
	if w.cfg.Misbehavior.NoRejoin || n.setAside == datadir.MaxDamagedDirs {
		return
	}
	incarnation := n.incarnation
	for _, p := range w.nodes {
		if !p.up || !p.serving || !w.net.open(n.id, p.id) {
			continue
		}
		p.exec(w.net.delay(), func() {
			p.step.ReadIndex(p.time().Add(time.Second), func(err error) {
				w.after(w.net.delay(), func() {
					if err == nil && n.incarnation == incarnation && !n.gone {
						n.rejoin()
					}
				})
			})
		})
	}
}

// rejoin replaces a damaged node, which has found a majority, by a new one with its name.
func (n *node) rejoin() {
	w := n.w
	a := w.control.node(n.id)
	w.destroy(n, "its files are damaged")
	if a == nil || a.wish == members.WishLeave {
		return
	}
	w.result.Rejoins++
	successor := w.join(a.name)
	successor.setAside = n.setAside + 1
	for _, p := range w.nodes { // it has the same machine and links
		w.net.inheritCuts(n, successor, p)
	}
}

// inheritCuts cuts the links between successor and p that are cut between old and p, for a while.
func (t *net) inheritCuts(old, successor, p *node) {
	for _, link := range [][4]uint64{{old.id, p.id, successor.id, p.id}, {p.id, old.id, p.id, successor.id}} {
		if t.cut[link[0]][link[1]] {
			set := func(cut bool) func() { return func() { t.setCut(link[2], link[3], cut) } }
			t.w.faults.during(200*time.Millisecond, 4*time.Second, set(true), set(false))
		}
	}
}

// hasStopped reports whether too many voters are gone or refuse to start.
func (w *world) hasStopped() bool {
	return !hasMajorities(w.truth.members.last(), func(id uint64) bool {
		n := w.node(id)
		return n != nil && !n.refuses
	})
}

// TestDamage runs seeds in which disks are damaged, and checks that they exercise each outcome.
func TestDamage(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	var total totals
	for seed := range seeds(t, need.Size(30, 100)) {
		total.add(mustRun(t, Config{Seed: seed + 1, Damage: true}))
	}
	if s := total.sum; s.Rejoins < total.runs/4 || s.Repairs == 0 || s.Stopped == 0 {
		t.Errorf("%d seeds had %d rejoins, %d repaired logs and %d stopped clusters", total.runs, s.Rejoins, s.Repairs, s.Stopped)
	}
}

package environ

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/rollout"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestSearch lets three instances meet good and bad changes, undos, starts, crashes, broken hosts and
// lost turns, in random order. They have the real policy, ladder and choice of a start. The store, the
// lock and the programs are models, and each read, write and message is a separate step.
func TestSearch(t *testing.T) {
	first := need.Seed()
	seen := map[string]int{}
	for i := range uint64(need.Size(1500, 10000)) {
		w := newWorld(first+i, seen)
		w.run()
		if w.fault != "" {
			t.Fatalf("DOOZER_TEST_SEED=%d: %s\n%s", first+i, w.fault, w.story())
		}
	}
	for _, what := range []string{
		"a wait passes", "a bad value is blamed", "a bad value has stopped", "a start goes back", "both settings fail",
		"a start keeps the stored settings", "a second instance tries a bad value",
	} {
		if seen[what] == 0 {
			t.Errorf("in no world, %s", what)
		}
	}
}

// A defect of a value or a host makes the program fail.
type defect int

const (
	sound defect = iota
	sick         // it fails --check
	fatal        // it exits
)

// defectOf returns the defect of a value, which is the first part of its name.
func defectOf(value string) defect {
	switch {
	case strings.HasPrefix(value, "sick"):
		return sick
	case strings.HasPrefix(value, "fatal"):
		return fatal
	}
	return sound
}

func valueOf(s settings) string { return s.variables["V"] }

// A world is a store with the variable V, a lock, and some hosts.
type world struct {
	rand    *rand.Rand
	history []settings // by rev; each write has one
	queue   []*life    // of the lock; the first one holds it
	memo    rollout.Memo
	hosts   [3]host

	// The judge has these.
	tried     map[int64][]*life // by the rev of a bad value, those that were restarted for it
	handovers map[int64]int     // by rev, how often the lock has been lost since
	unlucky   map[string]bool   // good values that have failed just before a host was repaired
	seen      map[string]int
	events    [][]any
	fault     string
}

type host struct {
	life   *life // nil while no exec runs
	defect defect
	failed []string // the values that have failed since it broke
}

// A life is one run of exec.
type life struct {
	name string
	host *host

	ladder ladder
	isSent bool
	// serves is the value of the running process, once that has passed its proof.
	serves      string
	hasLostTurn bool // since it last began one

	policy    policy
	turn      turnState
	isGranted bool      // the wait for the turn is over; the updater may not know yet
	read      *settings // what the updater has read, before it decides
	offer     *settings // what it offers to the supervisor
	isWaiting bool      // it has finished a step
	isWoken   bool      // the store or its turn has changed since its read
	report    *rollout.Report
}

func newWorld(seed uint64, seen map[string]int) *world {
	w := &world{
		rand: rand.New(rand.NewPCG(seed, 0)), history: []settings{{}}, seen: seen,
		tried: map[int64][]*life{}, handovers: map[int64]int{}, unlucky: map[string]bool{},
	}
	w.write("good0")
	for i := range w.hosts {
		w.start(i)
	}
	return w
}

func (w *world) run() {
	if w.rand.IntN(4) > 0 {
		w.rest()
	}
	for range 2 + w.rand.IntN(12) {
		w.disturb()
		for range w.rand.IntN(1 << w.rand.IntN(7)) {
			w.step()
		}
	}
	for i := range w.hosts {
		w.repair(i)
	}
	w.rest()
	if value := valueOf(w.stored()); defectOf(value) != sound || w.unlucky[value] || w.isStuckOnBadValue() {
		w.judgeStop()
		w.write([]string{"good0", "good at last"}[w.rand.IntN(2)])
	}
	w.rest()
	for i := range w.hosts {
		w.start(i)
	}
	w.rest()
	w.judgeEnd()
}

// isStuckOnBadValue reports whether a change has failed at a host that then went back to a bad value.
// Its check never passes, so only a write makes it try again on the repaired host.
func (w *world) isStuckOnBadValue() bool {
	return slices.ContainsFunc(w.lives(), func(l *life) bool {
		return l.ladder.rung == onPrevious && defectOf(valueOf(l.ladder.previous)) != sound && w.stateOf(l) == rollout.Failed
	})
}

func (w *world) note(words ...any) { w.events = append(w.events, words) }

func (w *world) story() (text string) {
	for _, words := range w.events {
		text += fmt.Sprintln(words...)
	}
	return text
}

func (w *world) failf(format string, args ...any) {
	if w.fault == "" {
		w.fault = fmt.Sprintf(format, args...)
		w.note("^^^ the fault")
	}
}

func (w *world) stored() settings { return w.history[len(w.history)-1] }

func (w *world) lives() (all []*life) {
	for i := range w.hosts {
		if l := w.hosts[i].life; l != nil {
			all = append(all, l)
		}
	}
	return all
}

// disturb makes one thing happen from outside.
func (w *world) disturb() {
	i, rev := w.rand.IntN(len(w.hosts)), len(w.history)
	switch w.rand.IntN(12) {
	case 0, 1:
		w.write(fmt.Sprint("good", rev))
	case 2:
		w.write(fmt.Sprint("sick", rev))
	case 3:
		w.write(fmt.Sprint("fatal", rev))
	case 4: // an undo or a touch
		w.write(valueOf(w.history[max(1, rev-1-w.rand.IntN(3))]))
	case 5:
		w.exit(w.hosts[i].life)
	case 6, 7:
		w.exit(w.hosts[i].life)
		w.start(i)
	case 8:
		if len(w.queue) > 0 {
			l := w.queue[w.rand.IntN(min(2, len(w.queue)))]
			w.note(l.name, "loses its place in the lock")
			l.hasLostTurn, l.isWoken = true, true
			w.lose(l)
		}
	case 9, 10:
		if w.hosts[i].defect == sound {
			w.hosts[i].defect = sick + defect(w.rand.IntN(2))
			w.note("host", i, "breaks with defect", w.hosts[i].defect)
		}
	case 11:
		w.repair(i)
	}
}

func (w *world) write(value string) {
	rev := int64(len(w.history))
	w.note("V is", value, "at rev", rev)
	w.history = append(w.history, settings{variables: variables{"V": value}, rev: rev, written: rev})
	for _, l := range w.lives() {
		l.isWoken = true
	}
}

// repair ends the defect of a host. If the last failure there was the first with its value, the value
// looks guilty to any instance.
func (w *world) repair(i int) {
	h := &w.hosts[i]
	if h.defect == sound {
		return
	}
	w.note("host", i, "is repaired")
	if n := len(h.failed); n > 0 && (h.life == nil || h.life.ladder.isStart || !slices.Contains(h.failed[:n-1], h.failed[n-1])) {
		w.unlucky[h.failed[n-1]] = true
	}
	h.defect, h.failed = sound, nil
}

// start starts exec on a host, unless it runs.
func (w *world) start(i int) {
	h := &w.hosts[i]
	if h.life != nil {
		return
	}
	known := startupChoices{stored: w.stored(), proved: w.history[w.memo.Proved], failed: w.history[w.memo.Failed], isLocked: len(w.queue) > 0}
	first, fallback, _ := (&command{}).chooseFirst(&known, nil)
	l := &life{name: fmt.Sprint("host ", i), host: h, ladder: ladder{name: "app", wanted: first, previous: fallback, isStart: true}}
	l.policy = policy{program: l.ladder, inMemo: known.proved.variables}
	h.life, h.failed = l, nil
	w.note(l.name, "starts")
}

// exit ends an exec. l may be nil.
func (w *world) exit(l *life) {
	if l != nil {
		w.note(l.name, "exits")
		l.host.life = nil
		w.lose(l)
	}
}

// lose takes an instance out of the lock against its will.
func (w *world) lose(l *life) {
	if len(w.queue) > 0 && w.queue[0] == l {
		for _, s := range w.history {
			w.handovers[s.rev]++
		}
	}
	w.leave(l)
}

func (w *world) leave(l *life) {
	w.queue = slices.DeleteFunc(w.queue, func(other *life) bool { return other == l })
}

// moves are the steps of an instance. Each returns false if it is not possible now.
var moves = []func(*world, *life) bool{
	(*world).supervise, (*world).deliver, (*world).accept, (*world).grant, (*world).read, (*world).decide,
}

// step makes a random move, and judges the result. It returns false if none is possible.
func (w *world) step() bool {
	n := len(w.hosts) * len(moves)
	from, stride := w.rand.IntN(n), []int{1, 5, 7, 11, 13, 17}[w.rand.IntN(6)] // prime to n
	for i := range n {
		k := (from + i*stride) % n
		if l := w.hosts[k/len(moves)].life; l != nil && w.fault == "" && moves[k%len(moves)](w, l) {
			w.judgeState()
			return true
		}
	}
	return false
}

// rest makes moves until none is possible.
func (w *world) rest() {
	for range 2000 {
		if !w.step() {
			return
		}
	}
	w.failf("the instances never come to rest")
}

var errModel = errors.New("as modelled")

// supervise ends the current phase of the program.
func (w *world) supervise(l *life) bool {
	value := valueOf(l.ladder.running())
	d := max(defectOf(value), l.host.defect)
	switch l.ladder.phase {
	case trying:
		w.endTry(l, value, d)
	case stopping, pausing:
		l.ladder, l.serves = l.ladder.restart(), ""
	case ended:
		w.exit(l)
	case settled:
		if l.ladder.checkErr == nil || d != sound {
			return false
		}
		w.note(l.name, "becomes healthy with", value)
		l.ladder, _ = l.ladder.heal()
		l.serves = value
	}
	l.isSent = false
	return true
}

func (w *world) endTry(l *life, value string, d defect) {
	o, cause := crashed, errModel
	switch {
	case d == sound:
		o, cause, l.serves = passed, nil, value
	case d == sick && l.ladder.mustPass():
		o = rejected
	case d == sick:
		o = unhealthy
	}
	if l.host.defect != sound {
		l.host.failed = append(l.host.failed, value)
	}
	var warning string
	l.ladder, warning = l.ladder.endTry(o, cause)
	w.note(l.name, "has run with", value+":", []string{"passed", "unhealthy", "rejected", "crashed"}[o], warning)
	switch {
	case l.ladder.phase == pausing:
		w.seen["both settings fail"]++
	case l.ladder.rung == onWantedAgain:
		w.seen["a start keeps the stored settings"]++
	case l.ladder.isStart && l.ladder.rung == onPrevious:
		w.seen["a start goes back"]++
	}
}

// deliver passes the ladder to the updater.
func (w *world) deliver(l *life) bool {
	if !l.isWaiting || l.isSent {
		return false
	}
	l.policy.program = l.ladder
	l.isSent, l.isWaiting = true, false
	return true
}

// accept passes a change to the supervisor. The store may have changed since the decision.
func (w *world) accept(l *life) bool {
	if !l.isWaiting || l.offer == nil || !l.isSent || l.ladder.phase != settled && l.ladder.phase != pausing {
		return false
	}
	w.note(l.name, "restarts for", valueOf(*l.offer))
	l.ladder, _ = l.ladder.change(*l.offer)
	l.policy.program, _ = l.policy.program.change(*l.offer)
	l.isSent, l.isWaiting = false, false
	w.judgeRestart(l, *l.offer)
	return true
}

// grant ends the wait of the first instance in the queue.
func (w *world) grant(l *life) bool {
	if l.isGranted || len(w.queue) == 0 || w.queue[0] != l {
		return false
	}
	w.note(l.name, "has its turn")
	l.isGranted, l.isWoken, l.turn.memo = true, true, w.memo
	return true
}

// read is the first half of updater.step.
func (w *world) read(l *life) bool {
	if l.read != nil || l.isWaiting && !l.isWoken {
		return false
	}
	l.read, l.offer, l.isWaiting, l.isWoken = new(w.stored()), nil, false, false
	l.turn.isHeld = l.isGranted
	return true
}

// decide is the second half.
func (w *world) decide(l *life) bool {
	if l.read == nil {
		return false
	}
	stored := *l.read
	l.read = nil
	if l.turn.isRequested && !slices.Contains(w.queue, l) {
		l.turn, l.isGranted = turnState{}, false
		return true
	}
	var d decision
	l.policy, d = l.policy.decide(stored, l.turn)
	if d.memo != nil {
		w.memo, l.turn.memo, l.turn.reason = *d.memo, *d.memo, d.report.Reason
	}
	d.report.Seen = stored.rev
	if l.report == nil || l.report.State != d.report.State {
		w.note(l.name, "reports", d.report.State, "for rev", stored.rev, d.report.Reason)
	}
	l.report, l.isWaiting = &d.report, true
	switch {
	case d.endTurn:
		l.policy.inMemo, l.turn, l.isGranted = stored.variables, turnState{}, false
		w.leave(l)
	case d.requestTurn:
		l.turn.isRequested = true
		w.queue = append(w.queue, l)
	case d.restart:
		l.offer, l.hasLostTurn = &stored, false
	}
	return true
}

// stateOf returns what rollout lists for an instance, or "" before its first report.
func (w *world) stateOf(l *life) rollout.State {
	switch {
	case l.report == nil:
		return ""
	case l.report.Seen < w.stored().rev:
		return rollout.Waiting
	}
	return l.report.State
}

// judgeRestart checks that a bad value stops at the first instance, unless that loses the lock.
func (w *world) judgeRestart(l *life, next settings) {
	if defectOf(valueOf(next)) == sound || slices.Contains(w.tried[next.rev], l) {
		return
	}
	w.tried[next.rev] = append(w.tried[next.rev], l)
	switch n := len(w.tried[next.rev]); {
	case n > 1+w.handovers[next.rev]:
		w.failf("%d instances were restarted for the bad value %s", n, valueOf(next))
	case n > 1:
		w.seen["a second instance tries a bad value"]++
	}
}

// judgeState checks what must hold after each move.
func (w *world) judgeState() {
	value := valueOf(w.stored())
	var restarting, listed, current, serving int
	for _, l := range w.lives() {
		if !l.ladder.isStart && l.ladder.phase != settled && !l.hasLostTurn {
			restarting++
		}
		switch w.stateOf(l) {
		case "":
			continue
		case rollout.Current:
			current++
		case rollout.Failed:
			w.judgeBlame(l, value)
		}
		listed++
		if l.serves == value && l.ladder.phase == settled {
			serving++
		}
	}
	if restarting > 1 {
		w.failf("%d instances restart at once", restarting)
	}
	if listed > 0 && current == listed {
		w.seen["a wait passes"]++
		if serving < listed {
			w.failf("a wait passes, but only %d of %d instances have proved %s", serving, listed, value)
		}
	}
}

// judgeBlame checks that a failed instance blames only a value that is at fault. It blames the value if
// rollout would name an undo, or if its reason doesn't say that other settings fail too.
func (w *world) judgeBlame(l *life, value string) {
	r := l.report
	hasUndo := r.Proved > 0 && r.Proved < r.Seen
	switch {
	case !hasUndo && (!strings.Contains(r.Reason, "changes of") || strings.Contains(r.Reason, "previous variables too")):
	case defectOf(value) != sound:
		w.seen["a bad value is blamed"]++
	case !w.unlucky[value]:
		w.failf("%s blames the good value %s", l.name, value)
	}
}

// judgeStop checks that a wait for a bad value ends, once all is at rest.
func (w *world) judgeStop() {
	lives := w.lives()
	if len(lives) == 0 || defectOf(valueOf(w.stored())) == sound {
		return
	}
	w.seen["a bad value has stopped"]++
	if !slices.ContainsFunc(lives, func(l *life) bool { return w.stateOf(l) == rollout.Failed }) {
		w.failf("no instance reports the bad value")
	}
}

// judgeEnd checks that a good change is complete at every instance.
func (w *world) judgeEnd() {
	value := valueOf(w.stored())
	for _, l := range w.lives() {
		if l.serves != value || w.stateOf(l) != rollout.Current {
			w.failf("the good value %s has not reached %s, which is %s", value, l.name, w.stateOf(l))
		}
	}
	if len(w.queue) > 0 {
		w.failf("%s keeps the lock after a good change", w.queue[0].name)
	}
}

package life

import (
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

var (
	daysFlag  = flag.Int("days", 0, "length of TestLife; 0 skips it")
	forFlag   = flag.Duration("for", 0, "length of TestRealLife; 0 skips it")
	nodesFlag = flag.Int("nodes", 3, "number of nodes")
	seedFlag  = flag.Uint64("seed", 1, "seed for the events and the work")
	outFlag   = flag.String("out", "", "directory for the record, the logs and the picture")
)

const fullDay = 24 * time.Hour

// defaultHistory is the default of doozerd's --history.
const defaultHistory = 100_000

// plan describes a run.
type plan struct {
	nodes  int
	seed   uint64
	length time.Duration
	// day is the period of the company's routines. Only a run in real time shortens it.
	day time.Duration
	// tick is the time between two writes of the counter.
	tick time.Duration
	// editPeriod is the mean time between two changes of settings.
	editPeriod time.Duration
	// history and checkpointBytes are flags of the nodes, and keep is one of the archiver.
	history, checkpointBytes int64
	keep                     time.Duration
	events                   []appointment // in order
	// shifts is set if some programs run only in shifts. See shift_test.go.
	shifts bool
	// resident is set if the gauge of memory is the resident memory, and not the live heap.
	resident bool
	// failFast ends the run at its first failure. A long run continues, to find more.
	failFast bool
}

// hour is a 24th of the company's day.
func (p plan) hour() time.Duration { return p.day / 24 }

// appointment is an event with its time, counted from the start of the run.
type appointment struct {
	at time.Duration
	*event
}

// aboutDaily returns one event per day, at random times. It deals them like cards, so that
// each kind occurs before any is repeated.
func aboutDaily(seed uint64, days int) []appointment {
	r := rand.New(rand.NewPCG(seed, 0))
	length := time.Duration(days) * fullDay
	times := make([]time.Duration, days)
	for i := range times {
		times[i] = time.Hour + time.Duration(r.Int64N(int64(length-2*time.Hour)))
	}
	slices.Sort(times)

	var list []appointment
	var deck []*event
	for _, at := range times {
		if len(deck) == 0 {
			deck = append(slices.Clone(briefEvents), silentFlip)
			r.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		}
		e := deck[0]
		deck = deck[1:]
		if e == silentFlip && at+scrubLimit > length {
			e = flipAndReboot // no scrub would find it in time
		}
		list = append(list, appointment{at, e})
	}
	return list
}

// inTurn returns the events in a random order, evenly spread over a run.
func inTurn(seed uint64, length time.Duration, events []*event) []appointment {
	gap := length / time.Duration(len(events)+1)
	var list []appointment
	for i, k := range rand.New(rand.NewPCG(seed, 0)).Perm(len(events)) {
		list = append(list, appointment{time.Duration(i+1) * gap, events[k]})
	}
	return list
}

func TestMain(m *testing.M) {
	defer programs.Remove()
	m.Run()
}

// interrupted makes a run end after its current phase, with all verdicts.
var interrupted atomic.Bool

// endOnInterrupt sets interrupted at the first Ctrl-C. A second one kills the process.
func endOnInterrupt(t *testing.T) {
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	context.AfterFunc(ctx, func() {
		stop()
		interrupted.Store(t.Context().Err() == nil)
	})
}

// TestLife is 'make life'.
func TestLife(t *testing.T) {
	if *daysFlag == 0 {
		t.Skip("run 'make life'")
	}
	endOnInterrupt(t)
	simulate(t, plan{
		nodes: *nodesFlag, seed: *seedFlag,
		length: time.Duration(*daysFlag) * fullDay, day: fullDay, tick: 4 * time.Second, shifts: true,
		history: defaultHistory, keep: 7 * fullDay, editPeriod: time.Hour,
		events: aboutDaily(*seedFlag, *daysFlag),
	})
}

// TestShortLife has each brief event once. Its days last an hour, and its history and its log
// are short, so that there is time for a verdict on growth.
func TestShortLife(t *testing.T) {
	need.Tier(t, need.Long)
	const day = time.Hour
	seed := need.Seed()
	simulate(t, plan{
		nodes: *nodesFlag, seed: seed, failFast: true,
		length: 6 * day, day: day, tick: 2 * time.Second, shifts: true,
		history: 3000, checkpointBytes: 1 << 20, keep: day, editPeriod: 15 * time.Minute,
		events: inTurn(seed, 6*day, append(slices.Clone(briefEvents), quickReplacement)),
	})
}

package failover

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/drill/testbed"
)

// trial is one fault in a group under load, with its outcome.
type trial struct {
	*group
	fault  fault
	old    *host // the master at the start
	others []*host

	key     string
	journal *journal
	accept  *acceptanceLog
	pace    *pacer
	slow    time.Time // when the pace became slow
	// oldProcess is the process id of the old master's Redis.
	oldProcess int
	// epoch is an epoch from before the verdict on a fault.
	epoch int64
	// decided reports that an operator has chosen the master.
	decided bool
}

// outcome is the result of one trial. Durations are -1 if there was nothing to
// measure.
type outcome struct {
	// from is the master before the fault, and to the master after it.
	from, to string
	// firstWrite is the time from the fault to the first write that another server
	// accepted.
	firstWrite time.Duration
	// noWrite is the longest time after the fault in which no server accepted a
	// write, and client the longest time in which the client that follows the master
	// had no acknowledged write.
	noWrite, client time.Duration
	// two is the time in which two servers accepted writes at once.
	two time.Duration
	// acked and lost count the writes of the client that follows the master.
	// stuckAcked and stuckLost count the writes of the client that stays with the
	// old master. confirmed writes were confirmed by WAIT.
	acked, lost, stuckAcked, stuckLost, confirmed, confirmedLost int
	// lostFor and stuckLostFor are the times in which the two clients made their lost writes.
	lostFor, stuckLostFor time.Duration
	// countOldMissing counts the lost writes that were older than max_lag_s. decided reports
	// that an operator has accepted that.
	oldLost int
	decided bool
	// failovers is the number of failovers that doozer recorded during the trial. If
	// there are several, an agent was wrongly declared dead.
	failovers int
	// lostFile is the result of comparing the saved writes with the lost ones.
	lostFile string
	// tilted reports that a Sentinel entered TILT mode before the outcome. A busy
	// machine can delay a Sentinel by two seconds, after which it does nothing for
	// 30 s.
	tilted bool
}

func (o outcome) String() string {
	first := "no other server"
	if o.firstWrite >= 0 {
		first = fmt.Sprint("first write ", o.firstWrite.Round(time.Millisecond))
	}
	s := fmt.Sprintf("%s to %s, %s, none accepted %v, client %v, two masters %v, lost %d of %d and %d of %d", o.from, o.to, first,
		o.noWrite.Round(time.Millisecond), o.client.Round(time.Millisecond), o.two, o.lost, o.acked, o.stuckLost, o.stuckAcked)
	if o.lost+o.stuckLost > 0 {
		s += fmt.Sprintf(", made in %v and %v", o.lostFor.Round(time.Millisecond), o.stuckLostFor.Round(time.Millisecond))
	}
	if o.confirmed > 0 {
		s += fmt.Sprintf(", confirmed %d of %d", o.confirmedLost, o.confirmed)
	}
	if o.lostFile != "" {
		s += ", lost file " + o.lostFile
	}
	if o.tilted {
		s += ", tilted"
	}
	return s
}

// enough is the number of writes before the fault, and some the number after the
// recovery.
const (
	enough = 50
	some   = 20
)

// pacer controls how often a trial's clients and probes send requests. It is safe
// for concurrent use.
type pacer struct{ slow atomic.Bool }

const (
	// writeEvery and retryEvery are a client's pauses after an acknowledged write
	// and after a failed one.
	writeEvery = 2 * time.Millisecond
	retryEvery = 5 * time.Millisecond
	probeEvery = 3 * time.Millisecond
	// slowEvery replaces all pauses once the fault has had its effect. Sentinel
	// takes a while to bring back an old master, and other trials need the
	// processors in the meantime.
	slowEvery = 20 * time.Millisecond
)

// wait waits for d, or for slowEvery if the pace is slow.
func (p *pacer) wait(ctx context.Context, d time.Duration) {
	if p.slow.Load() {
		d = slowEvery
	}
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// outcomeLimit bounds the wait for the effect of a fault.
const outcomeLimit = 90 * time.Second

// run runs one trial of a fault. n is different in each trial of a group. The group
// must have recovered from any earlier trial, and has recovered again when run
// returns.
func (g *group) run(f fault, n int) outcome {
	g.t.Helper()
	t := &trial{group: g, fault: f, key: fmt.Sprintf("log:%s:%d", f.name, n), journal: &journal{}, accept: &acceptanceLog{}, pace: &pacer{}}
	t.old = g.host(g.master())
	t.oldProcess = t.old.redis.Pid()
	for _, h := range g.hosts {
		if h != t.old {
			t.others = append(t.others, h)
		}
	}
	if g.backup {
		backup := t.attachBackup()
		defer backup.Kill()
	}
	if f.before != nil {
		f.before(t)
	}
	tilts := g.tilts()
	failovers := g.failovers()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, h := range g.hosts {
		running.Go(func() { t.accept.probe(ctx, h.redis, t.pace) })
	}
	w := &writers{group: g, key: t.key, wait: f.wait, journal: t.journal, pace: t.pace}
	running.Go(func() { w.run(ctx, t.old) })
	if g.varied {
		running.Go(func() { t.writeVariety(ctx) })
	}
	stop := func() { cancel(); running.Wait() }
	defer stop()
	testbed.Eventually(g.t, outcomeLimit, "there are writes", func() (bool, string) {
		n := t.journal.acked(time.Time{})
		return n >= enough, fmt.Sprint(n)
	})

	harmed := time.Now()
	f.harm(t)
	t.await(harmed)
	tilted := g.tilts() > tilts // Sentinels that were stopped enter TILT mode later, which doesn't matter
	t.slow = time.Now()
	t.pace.slow.Store(true)
	if f.heal != nil {
		f.heal(t)
	}
	t.repair()
	g.awaitRecovery()
	t.awaitWrites(time.Now(), some)
	stop()
	g.awaitRecovery()
	if s, ok := g.system.(*sentinels); ok {
		s.hurry(false)
	}
	if g.varied {
		t.compareData()
	}
	o := t.judge(harmed)
	o.tilted = tilted
	o.failovers = g.failovers() - failovers
	return o
}

// attachBackup starts a replica of the master without an agent. It returns when the master's
// agent has checked its gate since.
func (t *trial) attachBackup() *server {
	t.t.Helper()
	backup := startServer(t.t, "backup")
	backup.ReplicaOf(t.old.front)
	backup.AwaitLink(t.old.redis)
	for range 3 { // one check may have begun earlier, and one is for the configuration file
		checks := func() string { return t.old.redis.Section("commandstats")["cmdstat_config|get"] }
		before := checks()
		t.old.redis.Until("its agent has read a setting", func() bool { return checks() != before })
	}
	return backup
}

// failovers returns the number of failovers that doozer has on record.
func (g *group) failovers() int {
	if a, ok := g.system.(*agents); ok {
		return len(a.follow.View().History)
	}
	return 0
}

// await waits for the expected effect of the case.
func (t *trial) await(harmed time.Time) {
	switch {
	case t.fault.noMaster:
		t.awaitSilence("")
	case t.fault.mayStay:
		testbed.Eventually(t.t, outcomeLimit, "a server accepts writes", func() (bool, string) {
			server, _ := t.accept.first(harmed, t.old.name)
			n := t.journal.acked(harmed)
			return server != "" || n >= enough, fmt.Sprint(n)
		})
		t.awaitWrites(time.Now(), enough)
	default:
		testbed.Eventually(t.t, outcomeLimit, "another server accepts writes", func() (bool, string) {
			server, _ := t.accept.first(harmed, t.old.name)
			return server != "", server
		})
		if !t.fault.misleads || t.store != nil {
			t.awaitWrites(time.Now(), enough)
		}
		if t.backup || t.fault.lingers {
			t.awaitSilence(t.old.name)
		}
	}
}

// awaitSilence waits until a server has accepted no write for a second. An empty name means
// all servers.
func (t *trial) awaitSilence(server string) {
	testbed.Eventually(t.t, outcomeLimit, "no server accepts writes", func() (bool, string) {
		_, last := t.accept.last(server)
		return time.Since(last) > time.Second, fmt.Sprint(time.Since(last))
	})
}

// awaitWrites waits until the client that follows the master has this many
// acknowledged writes after since.
func (t *trial) awaitWrites(since time.Time, often int) {
	testbed.Eventually(t.t, outcomeLimit, "the client writes again", func() (bool, string) {
		n := t.journal.acked(since)
		return n >= often, fmt.Sprint(n, " writes; ", t.journal.lastError())
	})
}

// repair starts all processes that are not running. If the case permits, repair
// also makes every other Redis a replica of the new master, as Sentinel would do
// later.
func (t *trial) repair() {
	helped := !t.fault.alone && t.store == nil
	if helped {
		t.system.(*sentinels).hurry(true)
		testbed.Eventually(t.t, settleLimit, "all know the new master", func() (bool, string) {
			m := t.master()
			return m != "" && m != t.old.name, m
		})
	}
	t.startAll()
	if !helped {
		return
	}
	testbed.Eventually(t.t, settleLimit, "there is one master", func() (bool, string) {
		m := t.host(t.master())
		if m == nil {
			return false, "no server"
		}
		if m.replication()["role"] != "master" {
			return false, m.name + " is not yet a master"
		}
		host, port, _ := net.SplitHostPort(m.front)
		for _, h := range t.hosts {
			if h == m {
				continue
			}
			if _, err := h.redis.Try("REPLICAOF", host, port); err != nil {
				return false, err.Error()
			}
		}
		return true, ""
	})
}

// judge compares the acknowledged writes with the data that the group has at the
// end.
func (t *trial) judge(harmed time.Time) outcome {
	t.t.Helper()
	final := t.host(t.master())
	o := outcome{from: t.old.name, to: final.name, firstWrite: -1}
	c := redis.NewClient(&redis.Options{Addr: final.redis.Addr, ReadTimeout: replyLimit})
	defer c.Close()
	ids, err := c.SMembers(t.t.Context(), t.key).Result()
	if err != nil {
		t.t.Fatal(err)
	}
	have := map[string]bool{}
	for _, id := range ids {
		have[id] = true
	}
	writes := t.journal.all()
	t.accept.addWrites(writes)
	var lost []write
	var followed []time.Time
	for _, w := range writes {
		if w.server == "" {
			continue
		}
		gone := 0
		if !have[strconv.FormatInt(w.id, 10)] {
			gone = 1
			lost = append(lost, w)
		}
		if w.stuck {
			o.stuckAcked++
			o.stuckLost += gone
			continue
		}
		if t.fault.wait > 0 && w.waited >= t.fault.wait {
			o.confirmed++
			o.confirmedLost += gone
		}
		o.acked++
		o.lost += gone
		if w.done.After(harmed) {
			followed = append(followed, w.done)
		}
	}
	if server, first := t.accept.first(harmed, t.old.name); server != "" {
		o.firstWrite = first.Sub(harmed)
	}
	o.lostFor = writingTime(lost, false)
	o.stuckLostFor = writingTime(lost, true)
	o.noWrite = t.accept.gap(harmed, t.slow)
	o.client = longestGap(harmed, t.slow, followed)
	o.two = t.accept.two(harmed)
	if a, ok := t.system.(*agents); ok {
		o.lostFile = a.compareMissing(t, lost)
		o.decided = t.decided
		o.oldLost = countOldMissing(writes, lost, time.Duration(a.follow.View().Conf.MaxLagS)*time.Second)
	}
	return o
}

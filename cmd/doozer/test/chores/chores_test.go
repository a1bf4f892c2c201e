package chores

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

var (
	percent = flag.Int("percent", 100, "share of each routine's rounds")
	only    = flag.String("only", "", "`regexp` for the names of the routines")
)

// The rounds of ten busy years, up to 1,000.
const (
	daily      = 1000
	weekly     = 520
	monthly    = 120
	quarterly  = 40
	halfYearly = 20

	// fewer stands in for daily or weekly, to save processor time.
	fewer = 250
)

// minRounds is the least number of rounds that allows a verdict.
const minRounds = 20

// routine is a recurring task of the manual.
type routine struct {
	name   string
	rounds int
	// begin prepares the routine, and returns a function that does one round.
	begin func(*site) (round func())
}

// each is the begin of a routine that needs no preparation.
func each(round func(*site)) func(*site) func() {
	return func(s *site) func() {
		return func() { round(s) }
	}
}

var routines = []routine{
	{"renew all keys", weekly, each(renewAllKeys)},
	{"renew a node's key", monthly, each(renewNodeKey)},
	{"renew a client's key", monthly, renewClientKey},
	{"renew a token", daily, renewToken},
	{"renew an expiring key", monthly, renewExpiringKey},
	{"grant and revoke", fewer, each(grantAndRevoke)},
	{"apply rules", fewer, applyRules},
	{"add and revoke an administrator", halfYearly, each(addAndRevokeAdmin)},
	{"rotate the audit log", monthly, rotateAuditLog},
	{"forget", monthly, each(leakAndForget)},

	{"apply and render", daily, applySettings},
	{"undo", weekly, undoUndo},
	{"revert", weekly, each(revertMistake)},
	{"export and import", monthly, each(exportAndImport)},
	{"limit a directory", monthly, each(limitDirectory)},

	{"replace a cache", monthly, replaceCache},
	{"replace a shard", quarterly, replaceShard},
	{"flags", fewer, each(launchFeature)},
	{"queues", fewer, each(useQueue)},
	{"cron jobs", fewer, each(addAndRemoveCronJob)},
	{"locks and services", daily, each(lockAndRegister)},
	{"killed programs", weekly, each(killProgram)},
	{"kept locks", fewer, each(keepAndBreakLock)},
	{"barriers and sequences", fewer, each(useBarrierAndSequence)},
	{"locks over HTTP", daily, lockOverHTTP},
	{"etcd leases", daily, abandonLease},

	{"back up", fewer, each(backUp)},
	{"archive", fewer, keepArchive},
	{"upgrade node by node", monthly, each(upgrade)},
	{"restart all together", halfYearly, each(restartTogether)},
	{"move a node", quarterly, each(moveNode)},
	{"replace a dead machine", monthly, each(replaceMachine)},
	{"rejoin after damage", halfYearly, each(repairDisk)},
	{"three, five, three", halfYearly, each(growAndShrink)},
	{"add, swap, remove", quarterly, each(retireOldest)},
	{"restore", monthly, each(restoreBackup)},
	{"recover", halfYearly, each(recoverMajority)},
	{"large deletions", quarterly, each(deleteMany)},
	// This one is last, because it ends the key files of the first day.
	{"replace all keys", halfYearly, each(replaceAllKeys)},
}

func TestChores(t *testing.T) { simulate(t, *only, *percent) }

// TestRenewals is a short run for the canaries.
func TestRenewals(t *testing.T) { simulate(t, "renew all keys|renew a token", 5) }

func simulate(t *testing.T, only string, percent int) {
	need.Tier(t, need.Long)
	list := choose(t, routines, only, percent)
	// Verbs catch signals, and the runtime can't begin to do that inside a bubble.
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	stop()
	synctest.Test(t, func(t *testing.T) {
		// A restore takes its revs and ids from the clock, so they are highest in the last year.
		time.Sleep(time.Until(time.Date(2037, 1, 1, 0, 0, 0, 0, time.UTC)))
		s := newSite(t, false)
		for _, r := range list {
			s.repeat(r)
		}
	})
}

// choose returns the routines whose names match, with a share of their rounds.
func choose(t *testing.T, all []routine, only string, percent int) (list []routine) {
	names, err := regexp.Compile(only)
	if err != nil {
		t.Fatalf("-only: %v", err)
	}
	for _, r := range all {
		if names.MatchString(r.name) {
			r.rounds = max(r.rounds*percent/100, minRounds)
			list = append(list, r)
		}
	}
	if len(list) == 0 {
		t.Skipf("no routine matches %q", only)
	}
	return list
}

// appFile is written by the application after each round.
const appFile = "/app/alive"

// repeat does all rounds of a routine, and judges them.
func (s *site) repeat(r routine) {
	s.doing = r.name
	round := r.begin(s)
	defer s.cleanUp()
	play := func(from, to int) (costs []figures) {
		before := s.spent()
		for i := from; i < to; i++ {
			s.doing = fmt.Sprintf("%s, round %d", r.name, i+1)
			round()
			after := s.spent()
			costs = append(costs, after.minus(before))
			before = after
		}
		return costs
	}

	quarter := r.rounds / 4
	first := median(play(0, quarter))
	early := s.measure()
	play(quarter, r.rounds-quarter)
	last := median(play(r.rounds-quarter, r.rounds))
	late := s.measure()

	s.t.Logf("%s, %d rounds: %s", r.name, r.rounds, describe(first, last))
	for _, complaint := range append(dearer(first, last), grown(early, late)...) {
		s.t.Errorf("%s: %s", r.name, complaint)
	}
	s.checkCounters()
}

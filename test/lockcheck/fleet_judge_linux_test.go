package lockcheck

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/sys/bootclock"
)

// A fleetEvent is a line of a fleet's log. The servers and the test append to the same file, so it
// has the true order.
type fleetEvent struct {
	Kind string
	// Life numbers the starts of doozer exec.
	Life int `json:",omitzero"`
	// Value is that of the variable V.
	Value       string `json:",omitzero"`
	Pid, Parent int    `json:",omitzero"`
	// At is a time on bootclock.Now.
	At time.Duration
}

// The kinds of events.
const (
	// A server records these.
	serverStarts   = "starts"
	serverOverlaps = "overlaps" // another server of its instance still runs
	serverListens  = "listens"
	serverStops    = "stops" // it has got SIGTERM

	// The test records these before it acts, and rolloutPasses afterwards.
	lifeBegins    = "launch"
	lifeIsHit     = "hit"     // exec, its guard or its server gets a signal that ends it
	lifeFreezes   = "freezes" // exec is suspended, perhaps for longer than the TTL of its lock
	valueIsSet    = "set"
	valueIsStored = "stored" // the write has returned
	rolloutPasses = "passes"
)

func (e fleetEvent) appendTo(path string) error {
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	defer log.Close()
	e.At = bootclock.Now()
	return json.NewEncoder(log).Encode(e)
}

// With a value that begins with one of these, a server exits at once, or responds with 500.
const (
	fatalValue = "fatal"
	sickValue  = "sick"
)

func isBadValue(v string) bool {
	return strings.HasPrefix(v, fatalValue) || strings.HasPrefix(v, sickValue)
}

// fleetServer is the program that TestFleet runs under exec. It is in Perl, which starts much
// faster than this binary. It locks a file for as long as it lives.
const fleetServer = `
	my ($log, $lock, $host, $port, $life) = @ARGV;
	sub record {
		open my $clock, '<', '/proc/uptime';
		open my $f, '>>', $log;
		syswrite $f, sprintf qq({"Kind":"%s","Life":%d,"Value":"%s","Pid":%d,"Parent":%d,"At":%.0f}\n),
			$_[0], $life, $ENV{V}, $$, getppid, 1e9 * <$clock>;
	}
	open my $locked, '>', $lock;
	flock $locked, 6 or record('overlaps'), exit; # LOCK_EX | LOCK_NB
	$SIG{TERM} = sub { record 'stops'; exit };
	$SIG{PIPE} = 'IGNORE';
	record 'starts';
	exit 3 if $ENV{V} =~ /^fatal/;
	socket my $listener, 2, 1, 0;  # AF_INET, SOCK_STREAM
	setsockopt $listener, 1, 2, 1; # SO_REUSEADDR
	bind $listener, pack 'SnC4x8', 2, $port, split /\./, $host or die "bind: $!";
	record 'listens';
	listen $listener, 16;
	my $status = $ENV{V} =~ /^sick/ ? 500 : 200;
	while (accept my $conn, $listener) {
		sysread $conn, $_, 4096;
		syswrite $conn, "HTTP/1.0 $status X\r\n\r\n";
	}`

// uptimeTick is the resolution of a server's clock.
const uptimeTick = 10 * time.Millisecond

// lockFile fails if another process has locked the file.
func lockFile(path string) (*os.File, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// fleetJudge checks the promises of docs/config.md. It knows nothing of exec's lock and reports.
type fleetJudge struct {
	settle   time.Duration
	hasCheck bool
	hasCache bool

	lives map[int]*lifeRecord
	// stored has the value of the store, and the next one during a write.
	stored []string
	// triesLeft is the number of turns in which a bad value may still be tried.
	triesLeft int
}

// lifeRecord is what the judge knows about one run of exec.
type lifeRecord struct {
	isHit bool
	// mayHaveLostTurn is set after a freeze. It must still prove each value before rollout passes.
	mayHaveLostTurn bool
	// mayStartWith has the values that were stored since its launch.
	mayStartWith []string
	// value is that of its latest server, or empty before the first.
	value     string
	isServing bool
	// proofFrom is the earliest time at which the proof of that server can have begun.
	proofFrom time.Duration
	// hasRestarted is set once it has stopped a good server, for which it needs a turn.
	hasRestarted bool
}

// judge returns the first broken promise.
func (j fleetJudge) judge(events []fleetEvent) error {
	j.lives = map[int]*lifeRecord{}
	for i, e := range events {
		if err := j.step(e); err != nil {
			return fmt.Errorf("event %d, %+v: %w", i+1, e, err)
		}
	}
	return nil
}

func (j *fleetJudge) step(e fleetEvent) error {
	l := j.lives[e.Life]
	switch e.Kind {
	case lifeBegins:
		j.lives[e.Life] = &lifeRecord{mayStartWith: slices.Clone(j.stored), proofFrom: e.At}
	case lifeIsHit:
		l.isHit = true
		j.triesLeft++ // the next holder of the lock tries it
	case lifeFreezes:
		l.mayHaveLostTurn = true
		j.triesLeft++
	case valueIsSet:
		j.stored = append(j.stored, e.Value)
		if isBadValue(e.Value) {
			j.triesLeft++
		}
		for _, l := range j.lives {
			l.mayStartWith = append(l.mayStartWith, e.Value)
		}
	case valueIsStored:
		j.stored = []string{e.Value}
	case serverOverlaps:
		return errors.New("two servers of one instance run at once")
	case serverStarts:
		return j.start(l, e)
	case serverListens:
		l.isServing = !isBadValue(e.Value)
		if j.hasCheck {
			l.proofFrom = e.At
		}
	case serverStops:
		return j.stop(l, e)
	case rolloutPasses:
		return j.pass(e)
	}
	return nil
}

// start checks that a start tries the stored value, and that a bad one gets no needless try.
func (j *fleetJudge) start(l *lifeRecord, e fleetEvent) error {
	previous := l.value
	l.value = e.Value
	l.isServing = false
	switch {
	case l.isHit:
	case previous == "":
		if !j.hasCache && !slices.Contains(l.mayStartWith, e.Value) {
			return fmt.Errorf("an instance starts with another value than %q", l.mayStartWith)
		}
	case previous == e.Value:
		return errors.New("a server is restarted with the same value")
	case isBadValue(e.Value):
		if j.triesLeft--; j.triesLeft < 0 {
			return errors.New("a bad value is tried again, although nothing was written, and no instance has ended")
		}
	}
	return nil
}

// stop checks that a good server is stopped only when the previous turn has had its proof.
func (j *fleetJudge) stop(l *lifeRecord, e fleetEvent) error {
	l.isServing = false
	l.proofFrom = e.At
	if l.isHit || l.mayHaveLostTurn || isBadValue(e.Value) {
		return nil
	}
	l.hasRestarted = true
	for n, other := range j.lives {
		needsProof := other.hasRestarted && !other.isHit && !other.mayHaveLostTurn
		if other != l && needsProof && !j.isProved(other, e.At) {
			return fmt.Errorf("a server is stopped during the turn of life %d", n)
		}
	}
	return nil
}

// pass checks that rollout has succeeded only after all have proved the stored value. It can't
// know an instance that is just starting, but that begins with the stored value.
func (j *fleetJudge) pass(e fleetEvent) error {
	want := j.stored[0]
	if isBadValue(want) {
		return errors.New("rollout passes a bad value")
	}
	for n, l := range j.lives {
		isNew := len(l.mayStartWith) == 1 && l.mayStartWith[0] == want
		if !l.isHit && !isNew && (l.value != want || !j.isProved(l, e.At)) {
			return fmt.Errorf("rollout passes before life %d has proved %s", n, want)
		}
	}
	return nil
}

func (j *fleetJudge) isProved(l *lifeRecord, now time.Duration) bool {
	return l.isServing && now-l.proofFrom >= j.settle
}

// The judge notices each broken promise. An event is "second kind life value".
func TestFleetJudge(t *testing.T) {
	const began = "0 stored 0 a, 0 launch 1, 0 launch 2, 0 starts 1 a, 0 starts 2 a, 0 listens 1 a, 0 listens 2 a, "
	const good = "5 set 0 b, 5 stored 0 b, 6 stops 1 a, 6 starts 1 b, 6 listens 1 b, "
	const bad = "5 set 0 fatal, 5 stored 0 fatal, 6 stops 1 a, 6 starts 1 fatal, 6 starts 1 a, 6 listens 1 a, "
	for story, want := range map[string]string{
		good + "8 stops 2 a, 8 starts 2 b, 8 listens 2 b, 10 passes": "<nil>",
		good + "8 stops 2 a, 8 starts 2 b, 8 listens 2 b, 9 passes":  "passes before life 2",
		good + "9 passes":                              "passes before life 2",
		good + "7 stops 2 a":                           "during the turn of life 1",
		good + "9 stops 1 b, 9 starts 1 b":             "with the same value",
		good + "7 launch 3, 7 starts 3 a":              "starts with another value",
		good + "7 overlaps 1 b":                        "at once",
		good + "7 freezes 1, 7 stops 2 a":              "<nil>",
		good + "7 freezes 2, 9 passes":                 "passes before life 2",
		bad + "9 passes":                               "passes a bad value",
		bad + "9 stops 2 a, 9 starts 2 fatal":          "tried again",
		bad + "7 hit 1, 7 stops 2 a, 7 starts 2 fatal": "<nil>",
	} {
		var events []fleetEvent
		for text := range strings.SplitSeq(began+story, ", ") {
			var e fleetEvent
			_, _ = fmt.Sscan(text, &e.At, &e.Kind, &e.Life, &e.Value) // the last two are optional
			events = append(events, e)
		}
		if got := fmt.Sprint(fleetJudge{settle: 2}.judge(events)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", story, got, want)
		}
	}
}

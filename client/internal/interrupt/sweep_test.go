package interrupt

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const (
	// callLimit is the default timeout of a call.
	callLimit = 10 * time.Second
	// outage is longer than callLimit, and than the default TTL.
	outage = 20 * time.Second
	// patience is the longest time that a call may take. It is less than a job's time to run.
	patience = 100 * time.Second
)

// A use is one complete use of a package, such as a lock from Acquire to Release. W is the kind of
// world in which it runs.
type use[W any] struct {
	// name begins with the last element of the package's path, and a colon.
	name string
	// prepare, if not nil, runs first, without faults.
	prepare func(w W)
	// call must succeed if there is no fault. It runs with a fault, and then again without.
	call func(ctx context.Context, w W) error
	// isWritten, if not nil, reports whether the call's write has taken place. If so, the call is not
	// repeated.
	isWritten func(w W) bool
	// check, if not nil, runs between the two calls. err is the result of the first.
	check func(w W, err error)
	// waits is set if the call must outlast an outage.
	waits bool
	// sentinel, if not nil, is a further error that the call may return.
	sentinel error
	// quick is set if the row belongs to the first tier.
	quick bool
	// long is set if the row belongs to the third tier.
	long bool
}

func TestEveryRequest(t *testing.T) {
	sweep(t, fakeUses(), storeFaults, runOnFake)
	sweep(t, clusterUses(), networkFaults, runOnCluster)
}

// sweep runs each use with each fault at its first request, then at its second, and so on. run reports
// whether the call has come so far.
func sweep[W any, F fmt.Stringer](t *testing.T, uses []use[W], faults []F, run func(*testing.T, use[W], F, int) bool) {
	for _, u := range uses {
		t.Run(u.name, func(t *testing.T) {
			if !u.quick && need.Quick() {
				t.Skip("not a quick row")
			}
			if u.long {
				need.Tier(t, need.Long)
			}
			for _, f := range faults {
				t.Run(f.String(), func(t *testing.T) {
					for k, goesOn := 1, true; goesOn; k++ {
						goesOn = false
						t.Run(fmt.Sprint(k), func(t *testing.T) {
							goesOn = run(t, u, f, k)
							if k == 1 && !goesOn {
								t.Error("the call has ended before the first fault")
							}
						})
					}
				})
			}
		})
	}
}

// trial has what both kinds of world share.
type trial struct {
	*testing.T
	helpers sync.WaitGroup // goroutines of other programs; they end with the test's context
	count   int            // for the uses to count with
}

func (t *trial) must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// errHangs is the cause of a call's context when patience has passed.
var errHangs = errors.New("the call hangs")

// callContext returns the context for a call that meets a fault. It has no deadline, so that each
// request has the default timeout.
func callContext(t *testing.T) (_ context.Context, cancel func()) {
	ctx, cancelWith := context.WithCancelCause(t.Context())
	limit := time.AfterFunc(patience, func() { cancelWith(errHangs) })
	t.Cleanup(func() { limit.Stop() })
	return ctx, func() { cancelWith(nil) }
}

// checkError checks the result of the call that has met a fault.
func (u use[W]) checkError(ctx context.Context, t *testing.T, err error) {
	switch {
	case context.Cause(ctx) == errHangs:
		t.Errorf("%v: %v", errHangs, err)
	case err == nil, ctx.Err() != nil && errors.Is(err, context.Canceled):
	case u.waits:
		t.Errorf("the call gives up: %v", err)
	case !client.Unavailable(err) && !errors.Is(err, session.ErrLost) && !errors.Is(err, u.sentinel):
		t.Errorf("the error matches no sentinel: %v", err)
	}
}

// checkOutcome compares the result of the call with the world, once the fault is over. Then it
// repeats the call.
func (u use[W]) checkOutcome(t *testing.T, w W, err error) {
	if u.check != nil {
		u.check(w, err)
	}
	if u.isWritten != nil {
		isWritten := u.isWritten(w)
		if isWritten != (err == nil) && !errors.Is(err, client.ErrUnknownOutcome) {
			t.Errorf("written: %v, but the result is: %v", isWritten, err)
		}
		if isWritten {
			return
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := u.call(ctx, w); err != nil {
		t.Errorf("the second attempt fails: %v", err)
	}
	if u.isWritten != nil && !u.isWritten(w) {
		t.Error("the second attempt has not written")
	}
}

// withoutRows has the reason for each package for users that the sweep omits.
var withoutRows = map[string]string{
	"proto":                     "It is generated, and makes only the requests that its caller makes.",
	"client/failover/redisdial": "It makes no request to the store, but reads a failover.Follower, which has rows.",
	"client/fakestore":          "It is a store for tests, and makes no request.",
	"doozertest":                "It runs nodes for tests, and makes the faults of this sweep.",
	"server/boot":               "It runs a node. test/matrix and test/sim interrupt nodes.",
	"server/restore":            "It works on the files of a stopped node, and makes no request.",
}

// Each package that the manual offers to users has a row, or a reason why it needs none.
func TestEveryPackage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/versions.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Go packages")
	_, table, _ := strings.Cut(section, "|---|---|")
	table, _, _ = strings.Cut(table, "\n\n")
	var packages []string
	for _, m := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(table, -1) {
		packages = append(packages, m[1])
	}
	for _, pkg := range packages {
		hasRows := hasRow(fakeUses(), pkg) || hasRow(clusterUses(), pkg)
		if reason := withoutRows[pkg]; hasRows == (reason != "") {
			t.Errorf("%s needs either rows or a reason in withoutRows; rows: %v, reason: %q", pkg, hasRows, reason)
		}
	}
	for pkg := range withoutRows {
		if !slices.Contains(packages, pkg) {
			t.Errorf("%s is not among the packages for users: %v", pkg, packages)
		}
	}
}

func hasRow[W any](uses []use[W], pkg string) bool {
	return slices.ContainsFunc(uses, func(u use[W]) bool { return strings.HasPrefix(u.name, path.Base(pkg)+":") })
}

package drill

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/doozer-store/doozer/drill/check"
)

// maxPause is the longest time without a write while the cluster must serve. It is the default
// timeout of a call. The manual allows 5 s for a hung leader or a broken link, and the rest is
// for a busy machine.
const maxPause = 10 * time.Second

// A phase is a time in which the faults stay the same. It lasts until the next phase.
type phase struct {
	began     time.Duration // on the clock of the history
	mustServe bool
	faults    string
}

// beginPhase records that the faults have changed.
func (env *runEnv) beginPhase() {
	env.phases = append(env.phases, phase{began: env.load.calls.Now(), mustServe: env.mustServe(), faults: env.currentFaults()})
}

// longestPause returns the longest time without a successful write in a phase in which the cluster
// must serve, and an error if that exceeds maxPause. The last phase lasts until end.
func longestPause(ops []check.Op, phases []phase, end time.Duration) (longest time.Duration, err error) {
	for _, p := range slices.Backward(phases) {
		_, gap := check.WidestGap(ops, p.began, end)
		end = p.began
		if !p.mustServe {
			continue
		}
		if gap > maxPause {
			return gap, fmt.Errorf("no write succeeded for %v, although a majority was connected; faults: %s",
				gap.Round(time.Millisecond), cmp.Or(p.faults, "all healed"))
		}
		longest = max(longest, gap)
	}
	return longest, nil
}

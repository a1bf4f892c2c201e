package failover

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// row summarizes the trials of a fault with a system.
type row struct {
	outcomes []outcome
	problems int // trials that could not be completed
}

// tableHead is the head of a Markdown table. Times are median / worst.
const tableHead = `| fault | system | first write of another | no write accepted | client | two masters, longest | lost: follows | lost: stays | remarks |
|---|---|---|---|---|---|---|---|---|
`

// String returns the columns of the table after the first two.
func (r *row) String() string {
	times := make([][]time.Duration, 4)
	var o outcome // sums
	files := map[string]int{}
	tilted := 0
	for _, one := range r.outcomes {
		if one.tilted {
			tilted++
		} else {
			for i, d := range []time.Duration{one.firstWrite, one.noWrite, one.client, one.two} {
				times[i] = append(times[i], d)
			}
		}
		o.acked += one.acked
		o.lost += one.lost
		o.confirmed += one.confirmed
		o.confirmedLost += one.confirmedLost
		o.stuckAcked, o.stuckLost = o.stuckAcked+one.stuckAcked, o.stuckLost+one.stuckLost
		o.lostFor = max(o.lostFor, one.lostFor)
		o.stuckLostFor = max(o.stuckLostFor, one.stuckLostFor)
		files[one.lostFile]++
	}
	lost := losses(o.lost, o.acked, o.lostFor)
	if o.confirmed > 0 {
		lost = fmt.Sprintf("%d of %d confirmed", o.confirmedLost, o.confirmed)
	}
	delete(files, "")
	remarks := []string{fmt.Sprint(len(r.outcomes), " trials")}
	if r.problems > 0 {
		remarks = append(remarks, fmt.Sprint(r.problems, " without end"))
	}
	if tilted > 0 {
		remarks = append(remarks, fmt.Sprint(tilted, " tilted, not in the times"))
	}
	for _, how := range slices.Sorted(maps.Keys(files)) {
		remarks = append(remarks, fmt.Sprintf("%d lost file: %s", files[how], how))
	}
	_, two := middle(times[3])
	return fmt.Sprintf("%s | %s | %s | %v | %s | %s | %s", medianAndMax(times[0]), medianAndMax(times[1]), medianAndMax(times[2]),
		two, lost, losses(o.stuckLost, o.stuckAcked, o.stuckLostFor), strings.Join(remarks, "; "))
}

// losses formats the lost writes of a client, and the longest time in which a trial made them.
func losses(lost, acked int, longest time.Duration) string {
	if lost == 0 {
		return fmt.Sprintf("0 of %d", acked)
	}
	return fmt.Sprintf("%d of %d, up to %v", lost, acked, longest.Round(time.Millisecond))
}

// middle returns the median and the maximum of the durations that were measured.
func middle(all []time.Duration) (median, longest time.Duration) {
	all = slices.DeleteFunc(slices.Sorted(slices.Values(all)), func(d time.Duration) bool { return d < 0 })
	n := len(all)
	if n == 0 {
		return -1, -1
	}
	return ((all[(n-1)/2] + all[n/2]) / 2).Round(time.Millisecond / 10), all[n-1].Round(time.Millisecond / 10)
}

// medianAndMax formats the median and the maximum.
func medianAndMax(all []time.Duration) string {
	median, longest := middle(all)
	if longest < 0 {
		return "-"
	}
	return fmt.Sprintf("%v / %v", median, longest)
}

// summary is a row in the form in which test/bench reads it. The fields are those of
// outcome. Pairs of times are the median and the maximum.
type summary struct {
	Fault, System string
	// Trials were completed, and Failed were not. Tilted trials are not in the times.
	Trials, Failed, Tilted             int
	FirstWrite, NoWrite, Two           [2]time.Duration
	Acked, Lost, StuckAcked, StuckLost int
	// LostFor and StuckLostFor come from the worst trial.
	LostFor, StuckLostFor time.Duration
}

func (r *row) summary(fault, system string) summary {
	s := summary{Fault: fault, System: system, Trials: len(r.outcomes), Failed: r.problems}
	var first, none, two []time.Duration
	for _, o := range r.outcomes {
		s.Acked, s.Lost = s.Acked+o.acked, s.Lost+o.lost
		s.StuckAcked, s.StuckLost = s.StuckAcked+o.stuckAcked, s.StuckLost+o.stuckLost
		if o.tilted {
			s.Tilted++
			continue
		}
		s.LostFor = max(s.LostFor, o.lostFor)
		s.StuckLostFor = max(s.StuckLostFor, o.stuckLostFor)
		first = append(first, o.firstWrite)
		none = append(none, o.noWrite)
		two = append(two, o.two)
	}
	s.FirstWrite[0], s.FirstWrite[1] = middle(first)
	s.NoWrite[0], s.NoWrite[1] = middle(none)
	s.Two[0], s.Two[1] = middle(two)
	return s
}

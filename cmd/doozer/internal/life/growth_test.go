package life

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Memory and disk rise and fall by design, since a checkpoint empties the log. So the verdict
// compares floors: the lower quartile of a gauge in the first half of the time that counts,
// and in the second. The floor may rise by a tenth, and by the gauge's slack.

// minSamples is the number of samples that a verdict needs.
const minSamples = 16

// slack returns the rise of a gauge that may be chance.
func slack(gauge string) float64 {
	switch {
	case gauge == disk:
		return 64 // a segment of the log
	case gauge == archiveSize:
		return 2 // a backup that has a large deletion in its history
	case strings.HasSuffix(gauge, memory):
		return 8
	}
	return 10
}

// settled reports whether a gauge must have stopped growing when s was taken.
func (w *world) settled(gauge string, s sample) bool {
	switch {
	case gauge == archiveSize:
		// Even its oldest backup has a full history.
		before := slices.IndexFunc(w.record.Samples, func(s sample) bool { return w.settled(memory, s) })
		return before >= 0 && s.At > w.record.Samples[before].At+w.keep+w.backupPeriod()
	case gauge == disk, strings.HasSuffix(gauge, memory):
		return int64(s.Count) > w.history
	}
	return s.At > 2*w.hour()
}

// checkGrowth checks that no gauge has grown. The programs have stopped.
func (w *world) checkGrowth() {
	for _, gauge := range slices.Sorted(maps.Keys(w.record.last().Gauges)) {
		var values []float64
		var since time.Duration
		for _, s := range w.record.Samples {
			if w.settled(gauge, s) {
				values = append(values, s.Gauges[gauge])
			} else {
				since = s.At
			}
		}
		if len(values) < minSamples {
			w.t.Logf("%s: no verdict, since the run is too short", gauge)
			continue
		}
		early := floor(values[:len(values)/2])
		late := floor(values[len(values)/2:])
		w.t.Logf("%s: after %v, the floor is %.0f and then %.0f; the peak is %.0f",
			gauge, since.Round(time.Minute), early, late, slices.Max(values))
		if late > 1.1*early+slack(gauge) {
			w.t.Errorf("%s: it keeps growing", gauge)
		}
	}
}

func floor(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/4] }

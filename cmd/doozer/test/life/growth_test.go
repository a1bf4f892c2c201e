package life

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Memory and disk rise and fall by design, since a checkpoint empties the log. So a verdict
// compares floors: the lower quartile of a gauge in the first half of some time, and in the
// second. The floor may rise by the gauge's slack and, except for the live heap, by a tenth.
//
// There are two verdicts. One is about the whole run. But a restart hides what a node has
// leaked, so the other is about each long time without an event.

// minSamples is the number of samples that a verdict needs.
const minSamples = 16

// What a node may collect between two checkpoints, in MiB. See docs/sizing.md.
const (
	cycleMemory = 40
	cycleDisk   = 128
)

// The most memory that a byte of history may take. The live heap has a quarter more. Resident
// memory has as much again until the garbage collector runs.
const (
	liveHistoryCost     = 1.25
	residentHistoryCost = 2 * liveHistoryCost
)

// checkGrowth checks that no gauge has grown. The programs have stopped.
func (w *world) checkGrowth() {
	for _, gauge := range slices.Sorted(maps.Keys(w.record.last().Gauges)) {
		samples := w.settled(gauge)
		if len(samples) < minSamples {
			w.t.Logf("%s: no verdict, since the run is too short", gauge)
			continue
		}
		early, late := floors(samples, gaugeOf(gauge))
		w.t.Logf("%s: after %v, the floor is %.0f and then %.0f", gauge, samples[0].At.Round(time.Minute), early, late)
		if w.grows(gauge, samples, 0) {
			w.t.Errorf("%s: it keeps growing", gauge)
		}

		cycle := map[string]float64{memory: cycleMemory * float64(w.nodes), disk: cycleDisk}[gauge]
		for _, quiet := range w.splitAtEvents(samples) {
			if len(quiet) >= minSamples && w.grows(gauge, quiet, cycle) {
				w.t.Errorf("%s: it keeps growing from %v until the next event", gauge, quiet[0].At.Round(time.Minute))
			}
		}
	}
}

// settled returns the samples from the time on at which a gauge must have stopped growing.
func (w *world) settled(gauge string) []sample {
	all := w.record.Samples
	full := slices.IndexFunc(all, func(s sample) bool { return int64(s.Count) > w.history })
	since := 2 * w.hour()
	switch {
	case gauge == goroutines, gauge == openFiles, gauge == metricSeries, gauge == leftovers:
	case full < 0:
		return nil
	case gauge == archiveSize, gauge == archiveFiles:
		since = all[full].At + w.keep + w.backupPeriod() // its oldest backup has a full history
	default:
		since = all[full].At
	}
	return slices.DeleteFunc(slices.Clone(all), func(s sample) bool { return s.At < since })
}

// splitAtEvents returns the samples of each time without an event.
func (w *world) splitAtEvents(samples []sample) [][]sample {
	parts := make([][]sample, len(w.record.Events)+1)
	for _, s := range samples {
		next := slices.IndexFunc(w.record.Events, func(h pastEvent) bool { return h.Ended >= s.At })
		switch {
		case next < 0:
			parts[len(parts)-1] = append(parts[len(parts)-1], s)
		case s.At < w.record.Events[next].Began:
			parts[next] = append(parts[next], s)
		}
	}
	return parts
}

// grows reports whether the floor of a gauge rises by more than its slack and extra.
//
// A history that is full in revs can still grow to its limit in bytes, for example with
// each large deletion. Memory and backups may follow it.
func (p plan) grows(gauge string, samples []sample, extra float64) bool {
	early, late := floors(samples, gaugeOf(gauge))
	earlyHistory, lateHistory := floors(samples, func(s sample) float64 { return s.History })
	added := max(0, lateHistory-earlyHistory)
	slack := 10.0
	switch {
	case gauge == memory && !p.resident:
		return late > early+16+liveHistoryCost*added+extra
	case gauge == memory:
		slack = 16 + residentHistoryCost*added
	case strings.HasSuffix(gauge, memory):
		slack = 16
	case gauge == disk:
		slack = 64 + added // a segment of the log
	case gauge == archiveSize:
		slack = 1 + early*added/earlyHistory
	case gauge == archiveFiles:
		slack = 3 // a backup with its changes and its mark
	}
	return late > 1.1*early+slack+extra
}

func gaugeOf(name string) func(sample) float64 {
	return func(s sample) float64 { return s.Gauges[name] }
}

// floors returns the lower quartile of a value in each half of the samples.
func floors(samples []sample, value func(sample) float64) (early, late float64) {
	floor := func(half []sample) float64 {
		var values []float64
		for _, s := range half {
			values = append(values, value(s))
		}
		slices.Sort(values)
		return values[len(values)/4]
	}
	middle := len(samples) / 2
	return floor(samples[:middle]), floor(samples[middle:])
}

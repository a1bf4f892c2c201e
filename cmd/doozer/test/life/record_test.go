package life

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
)

const mebibyte = 1 << 20

// The names of the gauges that every site has.
const (
	memory       = "memory, MiB"
	goroutines   = "goroutines"
	openFiles    = "open files"
	disk         = "disk of a node, MiB"
	archiveSize  = "archive, MiB"
	archiveFiles = "files of the archive"
	metricSeries = "series of a node"
	leftovers    = "files of recipes"
)

// record is the result of a run. All times count from its start. Its methods are safe for
// concurrent use.
type record struct {
	Nodes   int
	Seed    uint64
	Length  time.Duration
	Samples []sample
	Events  []pastEvent
	// These count the work: checked changes, commands of people, and so on.
	Changes, Commands, CronRuns, Jobs, Visitors int
	// QuietPause is the slowest write outside the events.
	QuietPause time.Duration

	mu      sync.Mutex
	pause   time.Duration // the slowest write since the last sample
	current *pastEvent    // nil in a quiet phase
}

// sample is the state at the end of an hour.
type sample struct {
	At time.Duration
	// Count is the counter's value.
	Count int
	// Pause is the slowest write of the hour.
	Pause time.Duration
	// History is the size of the histories of all nodes, in MiB.
	History float64
	Gauges  map[string]float64
}

func (s sample) String() string {
	parts := []string{fmt.Sprintf("histories, MiB: %.0f", s.History)}
	for _, name := range slices.Sorted(maps.Keys(s.Gauges)) {
		parts = append(parts, fmt.Sprintf("%s: %.0f", name, s.Gauges[name]))
	}
	return strings.Join(parts, "; ")
}

// pastEvent is an event as it took place.
type pastEvent struct {
	Name, Mark   string
	Role         string // of the node that it hit, or empty
	Began, Ended time.Duration
	Pause        time.Duration // the slowest write
	Warnings     int
}

func (h pastEvent) cause() string {
	if h.Role == "" {
		return h.Name
	}
	return h.Name + " at " + h.Role
}

func (h pastEvent) String() string {
	return fmt.Sprintf("%s, writes paused for %v, %d warnings", h.cause(), h.Pause.Round(time.Millisecond), h.Warnings)
}

func (r *record) update(f func(*record)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r)
}

// wrote records the time that a write has taken.
func (r *record) wrote(took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pause = max(r.pause, took)
	if r.current != nil {
		r.current.Pause = max(r.current.Pause, took)
	} else {
		r.QuietPause = max(r.QuietPause, took)
	}
}

// begin records that an event begins.
func (r *record) begin(h pastEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = &h
}

// end completes the record of the current event, and returns it.
func (r *record) end(at time.Duration, warnings int) pastEvent {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := *r.current
	h.Ended = at
	h.Warnings = warnings
	r.Events = append(r.Events, h)
	r.current = nil
	return h
}

// last returns the last sample.
func (r *record) last() sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.Samples) == 0 {
		return sample{}
	}
	return r.Samples[len(r.Samples)-1]
}

// recipeDirs are the directories in which doozer creates and deletes files by itself.
var recipeDirs = []string{"/session", "/lock", "/once", "/queue", "/service", "/etcd-state", "/ctl"}

// takeSample measures all gauges. Of the nodes, the one with the highest value counts.
func (w *world) takeSample() {
	s := sample{At: w.age(), Count: w.counter.valueBefore(time.Now()), Gauges: map[string]float64{}}
	for _, n := range w.site.nodes() {
		s.Gauges[disk] = max(s.Gauges[disk], sizeOf(n.Dir()))
		metrics, _, _ := w.get(n, "/metrics") // it may be down
		series := bytes.Count(metrics, []byte("\ndoozer_"))
		s.Gauges[metricSeries] = max(s.Gauges[metricSeries], float64(series))
		s.History += numberIn(metrics, historyMetric) / mebibyte
	}
	s.Gauges[archiveSize] = sizeOf(w.archiveDir())
	eachFile(w.archiveDir(), func(string, fs.FileInfo) { s.Gauges[archiveFiles]++ })
	for _, dir := range recipeDirs {
		for _, err := range w.admin.Walk(w.ctx, dir+"/**", client.NoValues()) {
			w.ok("count the files in "+dir, err)
			s.Gauges[leftovers]++
		}
	}
	w.site.measure(w, &s)
	w.record.update(func(r *record) {
		s.Pause = r.pause
		r.pause = 0
		r.Samples = append(r.Samples, s)
	})
}

var historyMetric = regexp.MustCompile(`\ndoozer_history_bytes (\S+)`)

// numberIn returns the number in the first group of re, or 0 if text has no match.
func numberIn(text []byte, re *regexp.Regexp) float64 {
	m := re.FindSubmatch(text)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseFloat(string(m[1]), 64)
	return n
}

// sizeOf returns the size of the files below dir in MiB.
func sizeOf(dir string) float64 {
	var size int64
	eachFile(dir, func(_ string, info fs.FileInfo) { size += info.Size() })
	return float64(size) / mebibyte
}

func countOpenFiles(pid int) int {
	open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid)) // a process that is down has none
	return len(open)
}

// summary returns the figures of a finished run.
func (r *record) summary() string {
	longest := pastEvent{Name: "no event", Pause: r.QuietPause}
	for _, h := range r.Events {
		if h.Pause > longest.Pause {
			longest = h
		}
	}
	return fmt.Sprintf("%v with %d events: %d changes, %d commands, %d cron runs, %d queued jobs, %d visitors. "+
		"Longest pause of writes: %v (%s); outside the events: %v",
		r.Length, len(r.Events), r.Changes, r.Commands, r.CronRuns, r.Jobs, r.Visitors,
		longest.Pause.Round(time.Millisecond), longest.cause(), r.QuietPause.Round(time.Millisecond))
}

// save writes the record of a finished run, and its picture.
func (r *record) save(t *testing.T, dir string) {
	text, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	for name, data := range map[string][]byte{"record.json": text, "life.svg": r.picture()} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o666); err != nil {
			t.Error(err)
		}
	}
}

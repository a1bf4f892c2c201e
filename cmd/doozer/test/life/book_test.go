package life

import (
	"maps"
	"slices"
	"sync"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
)

// company matches the files whose changes the book checks.
const company = "/app/**"

// book has what writers and watchers have seen since the last audit.
type book struct {
	mu      sync.Mutex
	acked   []check.Event
	streams map[string][]check.Item // by watcher

	// These belong to audit.
	audited int64         // the last rev that was checked
	log     []check.Event // of the last audit, for acknowledgements that came late
	files   tree          // at the rev audited
}

// tree has the values of files by path.
type tree map[string]string

// acknowledged records that the store has acknowledged a write.
func (b *book) acknowledged(path, value string, rev int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.acked = append(b.acked, check.Event{Path: path, Value: value, Rev: rev})
}

// delivered records a change that a watcher has received.
func (b *book) delivered(watcher string, e check.Event, more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.streams[watcher] = append(b.streams[watcher], check.Item{Event: e, More: more})
}

// reached reports whether all watchers have received rev.
func (b *book) reached(rev int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, items := range b.streams {
		if len(items) == 0 || items[len(items)-1].Event.Rev < rev {
			return false
		}
	}
	return true
}

// take removes and returns the records up to rev.
func (b *book) take(rev int64) (acked []check.Event, streams map[string][]check.Item) {
	b.mu.Lock()
	defer b.mu.Unlock()
	acked = slices.DeleteFunc(slices.Clone(b.acked), func(e check.Event) bool { return e.Rev > rev })
	b.acked = slices.DeleteFunc(b.acked, func(e check.Event) bool { return e.Rev <= rev })
	streams = map[string][]check.Item{}
	for watcher, items := range b.streams {
		end := slices.IndexFunc(items, func(it check.Item) bool { return it.Event.Rev > rev })
		if end < 0 {
			end = len(items)
		}
		streams[watcher] = items[:end]
		b.streams[watcher] = slices.Clone(items[end:])
	}
	return acked, streams
}

// audit compares the book with the store's history and files.
func (w *world) audit() {
	b := &w.book
	rev, err := w.admin.Set(w.ctx, "/app/audit", nil)
	if !w.ok("begin an audit", err) {
		return
	}
	w.await("the watchers are up to date", func() bool { return b.reached(rev) })
	var log []check.Event
	for e, err := range w.admin.Log(w.ctx, company, client.From(b.audited+1), client.To(rev)) {
		if !w.ok("read the history", err) {
			return
		}
		log = append(log, changeOf(e))
	}

	acked, streams := b.take(rev)
	logged := map[check.Event]bool{}
	for _, e := range slices.Concat(b.log, log) {
		logged[e] = true
	}
	for _, e := range acked {
		if !logged[e] {
			w.failf("an acknowledged write is lost: %v", e)
		}
	}
	for watcher, items := range streams {
		w.ok(watcher, check.Watch(check.Stream{Glob: company, From: b.audited + 1, To: rev, Items: items}, log))
	}

	for _, e := range log {
		if e.Del {
			delete(b.files, e.Path)
		} else {
			b.files[e.Path] = e.Value
		}
	}
	files, err := w.read(w.admin, company, rev)
	if w.ok("read the files", err) && !maps.Equal(files, b.files) {
		w.failf("the files at rev %d are not the result of the history", rev)
	}
	b.audited = rev
	b.log = log
	w.record.update(func(r *record) { r.Changes += len(log) })
}

// changeOf converts an event for package check, without its message.
func changeOf(e client.Event) check.Event {
	change := testbed.EventOf(e)
	change.ID = ""
	return change
}

// read returns the files that match glob at rev.
func (w *world) read(db *client.Client, glob string, rev int64) (tree, error) {
	files := tree{}
	for f, err := range db.Walk(w.t.Context(), glob, client.AtRev(rev)) {
		if err != nil {
			return nil, err
		}
		files[f.Path] = string(f.Value)
	}
	return files, nil
}

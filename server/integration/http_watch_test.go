package integration

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/server/boot"
)

// event is an event as a browser receives it.
type event struct{ id, name, data string }

// String returns the parts of the event that the tests compare. It omits times, for
// example.
func (e event) String() string {
	var d struct {
		Rev            int64
		First, Last    bool
		Files, Changes []struct{ Path, Kind, Value string }
		Code           string
	}
	if err := json.Unmarshal([]byte(e.data), &d); err != nil {
		return err.Error()
	}
	text := fmt.Sprintf("%s %s %d%s", e.id, e.name, d.Rev, d.Code)
	if e.name == "snapshot" {
		text += fmt.Sprintf(" %v-%v", d.First, d.Last)
	}
	for _, f := range append(d.Files, d.Changes...) {
		text += fmt.Sprintf(" %s%s=%s", f.Kind, f.Path, f.Value)
	}
	return text
}

// watch opens a watch whose event ids identify the store. The returned function
// returns the next event.
func (n *node) watch(query, head string) func() event {
	n.t.Helper()
	r := n.send("GET", "/v1/watch?store&"+query, head, "-")
	if kind := r.Header.Get("Content-Type"); r.StatusCode != http.StatusOK || kind != "text/event-stream" {
		n.t.Fatalf("%s of type %s", r.Status, kind)
	}
	lines := bufio.NewScanner(r.Body)
	lines.Buffer(nil, 4<<20)
	return func() (e event) {
		for lines.Scan() {
			name, value, _ := strings.Cut(lines.Text(), ": ")
			switch name {
			case "id":
				e.id = n.revOf(value)
			case "event":
				e.name = value
			case "data":
				e.data = value
			case "":
				if e.data != "" {
					return e
				}
				e.name = ""
			}
		}
		return event{name: "end", data: "{}"}
	}
}

// revOf returns the rev in an event id. The fraction must be the same in all ids of
// the node.
func (n *node) revOf(id string) string {
	n.t.Helper()
	rev, store, _ := strings.Cut(id, ".")
	if n.store == "" {
		n.store = store
	}
	if len(store) != 6 || store != n.store {
		n.t.Errorf("the event id %s does not end in .%s", id, n.store)
	}
	return rev
}

func expect(t *testing.T, next func() event, want ...string) {
	t.Helper()
	for _, w := range want {
		if got := next().String(); got != w {
			t.Errorf("got  %s\nwant %s", got, w)
		}
	}
}

func TestWatch(t *testing.T) {
	n := start(t, func(c *boot.Config) { c.History = 8 })
	set := func(path, value string) { n.request("PUT", "/v1/files"+path, "", value) }
	set("/a/x", "1") // rev 5
	set("/b", "1")
	live := n.watch("glob=/a/**", "")
	expect(t, live, "6 progress 6")
	whole := n.watch("glob=/a/**&snapshot", "")
	expect(t, whole, " snapshot 6 true-false /a/x=1", "6 snapshot 6 false-true")
	n.request("POST", "/v1/txn", "", `{"do":[{"del":"/a/x"},{"set":"/b","value":"2"},{"set":"/a/y","value":"2"}]}`)
	set("/a/y", "3")
	both := []string{"7  7 del/a/x= set/a/y=2", "8  8 set/a/y=3"}
	expect(t, live, both...)
	expect(t, whole, both...)
	for _, id := range []string{"5", "6"} { // rev 6 changed nothing in /a
		expect(t, n.watch("glob=/a/**&snapshot&from=1", "Last-Event-ID: "+id), append([]string{id + " progress " + id}, both...)...)
	}
	expect(t, n.watch("glob=/a/**&from=8&values=false", ""), "7 progress 7", "8  8 set/a/y=")

	var rewrites []string
	for rev := 9; rev <= 28; rev++ {
		set("/a/y", "3")
		rewrites = append(rewrites, fmt.Sprintf("%d  %d set/a/y=3", rev, rev))
	}
	// Some changes have left the history.
	expect(t, n.watch("glob=/a/**&snapshot", "Last-Event-ID: 6"), "6 progress 6", " snapshot 28 true-false /a/y=3", "28 snapshot 28 false-true")
	for query, head := range map[string]string{"glob=/a/**": "Last-Event-ID: 6", "glob=/a/**&from=7&limit=1": ""} {
		next := n.watch(query, head)
		expect(t, next, "6 progress 6")
		if e := next(); e.name != "problem" || !strings.Contains(e.data, "TOO_LATE") || !strings.Contains(e.data, "add &snapshot") {
			t.Errorf("%s after a gap: %+v, want TOO_LATE with the remedy", query, e)
		}
		expect(t, next, " end 0")
	}
	expect(t, live, rewrites...)
	// An id from before a restore: its rev is meaningless.
	expect(t, n.watch("glob=/a/**&snapshot", "Last-Event-ID: 34-7"), " snapshot 28 true-false /a/y=3", "28 snapshot 28 false-true")
	set("/a/y", "4")
	expect(t, live, "29  29 set/a/y=4")
}

// TestWatchLimit checks that a request can wait for one change, and that a client
// chooses how soon it detects a silent node.
func TestWatchLimit(t *testing.T) {
	n := start(t)
	one := n.watch("glob=/a&limit=1", "")
	expect(t, one, "4 progress 4")
	n.request("POST", "/v1/txn", "", `{"do":[{"set":"/a","value":"1"},{"set":"/b","value":"1"}]}`)
	n.request("PUT", "/v1/files/a", "", "2")
	expect(t, one, "5  5 set/a=1", " end 0")
	expect(t, n.watch("glob=/a&from=5&limit=2", ""), "4 progress 4", "5  5 set/a=1", "6  6 set/a=2", " end 0")
	expect(t, n.watch("glob=/a&progress_ms=1", ""), "6 progress 6", "6 progress 6", "6 progress 6")
}

// TestWatchPlainIDs checks that ids are integers unless the client asks for more.
func TestWatchPlainIDs(t *testing.T) {
	n := start(t)
	lines := bufio.NewScanner(n.send("GET", "/v1/watch?glob=/**", "", "-").Body)
	for lines.Scan() {
		if id, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
			if _, err := strconv.Atoi(id); err != nil {
				t.Error(err)
			}
			return
		}
	}
	t.Error("the watch ended without an id")
}

// TestWatchOtherStore resumes watches of one store at another store, which has
// already used the rev of the last event.
func TestWatchOtherStore(t *testing.T) {
	old, n := start(t), start(t)
	old.request("PUT", "/v1/files/old", "", "1")
	expect(t, old.watch("glob=/*", ""), "5 progress 5")
	n.request("PUT", "/v1/files/new", "", "1")
	n.request("PUT", "/v1/files/new", "", "2")
	expect(t, n.watch("glob=/new", ""), "6 progress 6")
	whole := []string{" snapshot 6 true-false /new=2", "6 snapshot 6 false-true"}
	for _, id := range []string{"5." + old.store, "7"} { // this store has not reached rev 7
		expect(t, n.watch("glob=/new&snapshot", "Last-Event-ID: "+id), whole...)
		if r := n.send("GET", "/v1/watch?glob=/new&store", "Last-Event-ID: "+id, "-"); r.StatusCode != http.StatusGone {
			t.Errorf("without a snapshot, after the id %s: %s", id, r.Status)
		}
	}
	for _, query := range []string{"glob=/new", "glob=/new&snapshot", "glob=/new&from=2"} {
		expect(t, n.watch(query, "Last-Event-ID: 5."+n.store), "5 progress 5", "6  6 set/new=2")
		expect(t, n.watch(query, "Last-Event-ID: 5"), "5 progress 5", "6  6 set/new=2")
	}
}

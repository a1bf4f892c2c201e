package webui_test

import (
	"errors"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
)

// replaceText waits for the editor, and replaces its text.
func (w *world) replaceText(text string) {
	w.t.Helper()
	w.until("document.activeElement.matches('textarea')")
	w.do("document.activeElement.select()")
	w.typeText(text)
}

// save saves the text of the editor, and agrees to the difference.
func (w *world) save() {
	w.t.Helper()
	w.click(".editor button.main", "Save")
	w.click("dialog button.main", "Save")
}

func (w *world) txn(message string, ops ...client.Op) int64 {
	w.t.Helper()
	rev, err := w.db.Txn(w.t.Context(), client.Txn{Do: ops, Message: message})
	if err != nil {
		w.t.Fatal(err)
	}
	return rev
}

func (w *world) expectMissing(path string) {
	w.t.Helper()
	if f, err := w.db.Get(w.t.Context(), path); !errors.Is(err, client.ErrNotExist) {
		w.t.Errorf("%s is %q, %v; want no file", path, f.Value, err)
	}
}

// undo opens the address of a change, and undoes it. The files of programs stay. A later change
// needs a warning, even if it is of another line: undo doesn't merge.
func (w *world) undo() {
	set := func(path, value string) client.Op { return client.SetOp(path, []byte(value)) }
	w.txn("", set("/undo/a", "x: 1\ny: 1\n"), set("/undo/b", "1"), set("/undo/gone", "old"))
	rev := w.txn("many at once", set("/undo/a", "x: 2\ny: 1\n"), set("/undo/b", "2"),
		client.DelOp("/undo/gone"), set("/undo/new", "new"), set("/sequence/undo", "7"))
	w.txn("", set("/undo/a", "x: 2\ny: 3\n"), set("/undo/b", "3"))
	w.open(fmt.Sprintf("%s#change/%d", w.url, rev))
	w.shows(".txn", "5 files", "many at once")
	w.shows(".diff .less", "x: 1", "old")
	w.shows(".diff .more", "x: 2", "new")
	w.click("button", "Undo this")
	w.shows("dialog", "/undo/a will be overwritten", "/undo/b will be overwritten", "comes back", "will be deleted")

	w.until("document.activeElement.matches('dialog button.quiet')") // Enter must not lose a change
	w.do("document.querySelector('dialog input').focus()")
	w.typeText("too many")

	w.set("/undo/b", "4") // after the preview
	w.click("dialog button.main", "Undo")
	w.shows("dialog", "Someone has just changed", "4 → 1")
	w.expectFile("/undo/new", "new")
	w.click("dialog button.main", "Undo")
	w.shows(".toast", "Some of the files are restored") // the sequence stays
	w.expectFile("/undo/a", "x: 1\ny: 1\n")
	// The reason of the undone change is not copied, because it may have the mark of an apply.
	if f := w.expectFile("/undo/b", "1"); f.Message != fmt.Sprintf("partial undo rev %d: too many", rev) {
		w.t.Errorf("the reason is %q", f.Message)
	}
	w.expectFile("/undo/gone", "old")
	w.expectFile("/sequence/undo", "7")
	w.expectMissing("/undo/new")

	w.open(w.url + "#/undo/b")
	w.click(".pane button", "Delete")
	w.click("dialog button.main", "Delete")
	w.shows(".missing", "deleted this file")
	w.click(".toast button", "Undo")
	w.shows(".pane pre", "1")

	w.open(fmt.Sprintf("%s#change/%d", w.url, rev+1_000_000))
	w.shows(".empty", "There is no change")
	w.leasedKeys()
	w.userFiles()
	w.neededFiles()
}

// neededFiles checks that plans change the settings of a Redis group with a master, but don't
// delete them.
func (w *world) neededFiles() {
	made := w.txn("", client.SetOp("/redis/used/conf", []byte("{}")), client.SetOp("/redis/unused/conf", []byte("{}")))
	w.txn("", client.SetOp("/redis/used/master", []byte(`{"state":"electing","start_offset":0}`)))
	w.txn("", client.SetOp("/redis/used/conf", []byte(`{"sync":1}`)))
	w.expectPlan(fmt.Sprint("undo: ", made), "/redis/unused/conf")
	w.expectPlan(fmt.Sprint("path: '/redis', to: ", made-1), "/redis/unused/conf")
	w.expectPlan(fmt.Sprint("path: '/redis', to: ", made), "/redis/used/conf")
	w.txn("", client.DelOp("/redis/used/conf"), client.DelOp("/redis/used/master"), client.DelOp("/redis/unused/conf"))
}

// userFiles checks that plans distinguish a user's file from live state by its value.
func (w *world) userFiles() {
	rev := w.txn("", client.SetOp("/sequence/format", []byte("INV")), client.SetOp("/sequence/n", []byte("7")))
	w.expectPlan(fmt.Sprint("path: '/sequence', to: ", rev-1), "/sequence/format")
	w.expectPlan(fmt.Sprint("undo: ", rev), "/sequence/format")
	w.expectPlan(fmt.Sprint("path: '/sequence', undo: ", rev), "/sequence/format")
}

// expectPlan checks the paths that the page would change. request has the members of a Request.
func (w *world) expectPlan(request, want string) {
	w.t.Helper()
	var got string
	w.call("restore", "m.planOf({"+request+"}).then(plan => plan.refusal?.text ?? plan.steps.map(step => step.path).join())", &got)
	if got != want {
		w.t.Errorf("the plan for %s: %q, want %s", request, got, want)
	}
}

// leasedKeys checks that no plan changes or brings back an etcd key with a lease.
func (w *world) leasedKeys() {
	w.txn("etcd v1 by p", client.SetOp("/etcd/plain=", nil), client.SetOp("/etcd/held=", nil))
	before := w.txn("etcd v1 l5f by p", client.SetOp("/etcd/gone=", nil))
	rev := w.txn("etcd by p", client.DelOp("/etcd/plain="), client.DelOp("/etcd/held="), client.DelOp("/etcd/gone="))
	w.txn("etcd #4e v3 c17 #e1 v1 l5f by p", client.SetOp("/etcd/held=", []byte("x"))) // #e1 is its hash
	w.expectPlan(fmt.Sprint("path: '/etcd', to: ", before), "/etcd/plain=")
	w.expectPlan(fmt.Sprint("undo: ", rev), "/etcd/plain=")
}

// bytes restores values that the editor can't represent.
func (w *world) bytes() {
	for _, value := range []string{"PNG\x00\xff", "a\r\nb\nc\r", ""} {
		path := fmt.Sprintf("/bytes/%d", len(value))
		w.set(path, value, client.Message("wanted"))
		w.set(path, "other")
		w.open(w.url + "#" + path + "?tab=history")
		w.shows(".pane h1", path)
		w.click(".revs a", "wanted")
		w.click("button", "Restore this version")
		w.click("dialog button.main", "Restore")
		w.shows(".toast", path+" is restored")
		w.expectFile(path, value)
	}
}

// directory restores a directory as it was at a typed time.
func (w *world) directory() {
	const files = 130
	for _, value := range []string{"old", "new"} {
		for from := 0; from < files; from += files / 2 {
			var ops []client.Op
			for i := range files / 2 {
				ops = append(ops, client.SetOp(fmt.Sprintf("/dir/f%03d", from+i), []byte(value)))
			}
			w.txn("", ops...)
		}
		if value == "old" { // typed times have whole seconds
			last := w.expectFile("/dir/f129", "old").Time
			for time.Now().Unix() <= last.Unix() {
				w.until("true")
			}
			w.open(w.url + "#/dir?tab=changes")
			w.until("!document.querySelector('.time').hidden")
			w.do("document.querySelector('.time form input').focus()")
			w.typeText(last.UTC().Format(time.RFC3339))
		}
	}
	w.set("/dir/later", "x")
	w.shows(".change", "/dir/later")
	w.press("Enter")
	w.click("button", "Restore this directory")
	w.shows("dialog", "new → old", "Show 81 more files")
	w.click("dialog button.main", "Restore")
	w.shows(".toast", "/dir is restored")
	w.expectFile("/dir/f000", "old")
	w.expectFile("/dir/f129", "old")
	w.expectMissing("/dir/later")
}

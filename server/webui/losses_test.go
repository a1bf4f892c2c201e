package webui_test

import (
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/tree"
)

// load sets the files f0000, f0001 and so on in dir.
func (m *team) load(dir string, files int, value string) int64 {
	var ops []client.Op
	for i := range files {
		ops = append(ops, client.SetOp(fmt.Sprintf("%s/f%04d", dir, i), []byte(value)))
	}
	return m.txn("load", ops...)
}

// expectRows waits until the dialog has n rows.
func (m *team) expectRows(n int) {
	m.t.Helper()
	m.until(fmt.Sprint("document.querySelectorAll('dialog .step').length === ", n))
}

// undoOverHotfix undoes a load whose last file Bob has changed since.
func (m *team) undoOverHotfix() {
	for _, files := range []int{3, 60, 3000} {
		dir := fmt.Sprint("/load", files)
		last := fmt.Sprintf("%s/f%04d", dir, files-1)
		m.load(dir, files, "pool: 10")
		rev := m.load(dir, files, "pool: 20")
		m.write("bob", "too slow", object{"set": last, "value": "pool: 99"})
		m.goTo("changes")
		m.click(fmt.Sprintf(`.change[data-key="%d"] button`, rev), "Undo")
		m.shows("dialog .step:first-child", last, "will be overwritten", "pool: 99 → pool: 10", "bob", "too slow")
		m.shows("dialog .note", "bob (1 file)")
		m.shows("dialog button.danger", "Undo and overwrite 1 later change")
		m.screenshots(fmt.Sprint("undo-", files))
		if files > 50 {
			m.expectRows(50)
			m.click("dialog button", "more files")
		}
		m.expectRows(files)
		m.click("dialog button", "Cancel")
	}
}

// restoreOverNewFile restores a directory in which the only new file comes last by name.
func (m *team) restoreOverNewFile() {
	const files = 300
	good := m.load("/restored", files, "1")
	m.write("bob", "", object{"set": "/restored/new", "value": "only here"})
	m.load("/restored", files, "2")
	m.write("bob", "", object{"set": "/restored/f0255", "value": "hotfix"})
	m.goTo(fmt.Sprint("/restored?at=", good))
	m.click("button", "Restore this directory")
	m.shows("dialog .step:nth-child(1)", "/restored/new will be deleted", "bob")
	m.shows("dialog .step:nth-child(2)", "/restored/f0255 will be overwritten", "bob")
	m.shows("dialog .note", "bob (2 files), admin (300 files)")
	m.until("document.activeElement.matches('dialog button.quiet')")
	m.click("dialog .step:nth-child(1) button", "Show what is lost")
	m.shows("dialog .diff .less", "only here")
	m.screenshots("restore")
	m.click("dialog button.danger", "Restore, delete 1 newer file, and overwrite 301 later changes")
	m.shows(".toast", "/restored is restored")
	m.expectMissing("/restored/new")
	m.expectFile("/restored/f0255", "1")
}

// bringBackOneCommand deletes a file, and then its directory in batches, like "doozer del -r"
// where one transaction can't. Only the batches come back.
func (m *team) bringBackOneCommand() {
	const files, batch = 300, 128
	m.load("/gone", files, "v")
	m.txn("", client.DelOp("/gone/f0000"))
	var done tree.Revs
	for from := 1; from < files; from += batch {
		var ops []client.Op
		for i := from; i < min(from+batch, files); i++ {
			ops = append(ops, client.DelOp(fmt.Sprintf("/gone/f%04d", i)))
		}
		done = append(done, m.txn(tree.Operation{Name: "del"}.Reason(done, from+batch >= files), ops...))
	}
	m.goTo("/gone/")
	m.click(".pane button", "Bring it back")
	m.click("dialog button.main", "Bring it back")
	m.shows(".toast", "Some of the files are restored")
	m.expectMissing("/gone/f0000")
	m.expectFile("/gone/f0001", "v")
	m.expectFile("/gone/f0299", "v")

	m.click(".pane button", "Delete")
	m.click("dialog button", "Show 291 more files")
	m.shows("dialog", "f0299")
	m.click("dialog button", "Cancel")
}

// deleteChangedFile deletes a file that Bob changes while the dialog is open.
func (m *team) deleteChangedFile() {
	m.set("/doomed", "old")
	m.goTo("/doomed")
	m.shows(".pane pre", "old")
	m.click(".pane button", "Delete")
	m.write("bob", "", object{"set": "/doomed", "value": "hotfix"})
	m.click("dialog button.main", "Delete")
	m.shows("dialog", "bob has just changed this file", "hotfix")
	m.expectFile("/doomed", "hotfix")
	m.click("dialog button.main", "Delete")
	m.shows(".toast", "/doomed is deleted")
}

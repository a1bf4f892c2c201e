package webui_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// editAll changes every file of the directory in view, and saves that. It returns the milliseconds
// from each action until its result has been painted.
const editAll = `(async () => {
	const $ = (selector) => document.querySelector(selector)
	const painted = () => new Promise((done) => requestAnimationFrame(() => setTimeout(done)))
	const times = {}
	const time = async (name, action, isDone) => {
		await painted()
		const began = performance.now()
		action()
		do await painted(); while (!isDone())
		times[name] = performance.now() - began
	}
	await time('open', () => $('.pane .edit').click(), () => $('textarea'))
	for (;;) {
		for (const field of document.querySelectorAll('textarea')) {
			field.value += '+'
			field.dispatchEvent(new Event('input'))
		}
		const next = $('.pager button:last-child')
		if (next.disabled) break
		const first = $('textarea')
		await time('page', () => next.click(), () => $('textarea') !== first)
	}
	$('textarea').focus()
	await time('key', () => document.execCommand('insertText', false, 'x'), () => true)
	await time('review', () => $('.foot .main').click(), () => $('dialog .diff'))
	await time('save', () => $('dialog .main').click(), () => $('.toast .undo'))
	return times
})()`

// TestCostOfTable measures the table editor for LIMITS.md.
func TestCostOfTable(t *testing.T) {
	need.Tier(t, need.Long)
	const rounds = 5
	w := newWorld(openBrowser(t), doozertest.Start(t, doozertest.Options{}))
	for _, files := range []int{200, 2000} {
		dir := fmt.Sprint("/files", files)
		times := map[string][]float64{}
		for range rounds {
			w.setFiles(dir, files)
			w.reopen(dir)
			w.shows(".entries tr", "old value")
			w.shows(".pane button", "Edit values")
			var round map[string]float64
			w.check(w.eval(editAll, &round))
			for action, ms := range round {
				times[action] = append(times[action], ms)
			}
			w.expectOneRev(map[string]string{dir + "/f0000": "old value+", fmt.Sprintf("%s/f%04d", dir, files-1): "old value+"})
		}
		for _, action := range []string{"open", "page", "key", "review", "save"} {
			slices.Sort(times[action])
			t.Logf("%d files, %s: the median is %.0f ms, of %.0f", files, action, times[action][rounds/2], times[action])
		}
	}
}

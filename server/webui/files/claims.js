// Anyone can give a change the reason "undo rev 7". So the page reads a few files of each undo that it
// shows, and checks that they have their earlier values again.

import { same } from './bytes.js'
import { on } from './feed.js'
import { firstOf, names, restored } from './grouping.js'
import { people } from './journal.js'
import { version } from './versions.js'

/** @import { Grouped } from './grouping.js' */

const sample = 3 // files that an undo has written, and as many that it hasn't

on('store', () => restored.clear())

// checkClaims checks change if it is an undo, and the undo of change. It calls redraw if a reason is wrong.
/** @param {Grouped} change @param {() => void} redraw */
export function checkClaims(change, redraw) {
  const { txns, complete, oldest } = people
  for (const undo of [change, change.undone?.by]) {
    if (!undo?.undo) continue
    const [[from]] = undo.undo.ranges
    const last = undo.revs[undo.revs.length - 1]
    const isInJournal = from > oldest && (complete || txns[0]?.rev <= from) && txns[txns.length - 1]?.rev >= last
    if (restored.has(last) || !isInJournal) continue
    restored.set(last, 'all') // until the values are read, or if they can't be
    compare(undo, last).then(
      (files) => {
        restored.set(last, files)
        if (files !== 'all') redraw()
      },
      () => {},
    )
  }
}

// compare returns how many files had the same value at the rev last as before the revs that undo names.
/** @param {Grouped} undo @param {number} last */
async function compare(undo, last) {
  /** @type {Map<string, number>} */
  const before = new Map() // the rev to which a file should go back, by path
  /** @type {Set<string>} */
  const written = new Set()
  for (const { rev, changes } of people.txns) {
    if (undo.revs.includes(rev)) for (const { path } of changes) written.add(path)
    else if (rev < last && names(undo, rev))
      for (const { path } of changes) before.set(path, before.get(path) ?? rev - 1)
  }
  if (!written.size) return 'all' // the journal omits the files of programs
  /** @param {[string, number]} file */
  async function isBack([path, rev]) {
    const [old, now] = await Promise.all([rev ? version(path, rev) : null, version(path, last)])
    return same(old?.bytes, now?.bytes)
  }
  /** @param {boolean} isWritten */
  const read = (isWritten) =>
    Promise.all(firstOf(before, sample, ([path]) => written.has(path) === isWritten).map(isBack))
  const [changed, others] = await Promise.all([read(true), read(false)])
  if (!changed.includes(true)) return 'none'
  return [...changed, ...others].includes(false) ? 'some' : 'all'
}

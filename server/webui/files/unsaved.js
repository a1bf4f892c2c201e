// The ways back to unsaved changes: a button in the top bar, and a note wherever a save leaves some out.

import { ask, longList } from './dialogs.js'
import { closest, h, patch, query, soon } from './dom.js'
import { drafts, isChange } from './drafts.js'
import { on } from './feed.js'
import { common, count, number, order, parent } from './format.js'
import { must } from './narrow.js'
import { pathName } from './paths.js'
import { link } from './place.js'

/** @import { Place } from './place.js' */

const listed = 5 // changes that a note names, until the user asks for more

/** @param {Set<string>} [except] */
const unsavedPaths = (except) =>
  [...drafts].flatMap(([path, draft]) => (!except?.has(path) && isChange(draft) ? path : [])).sort(order)

// editorPlace returns the place at which the user edits a path. Only the table shows a deletion.
/** @param {string} path @returns {Partial<Place>} */
export const editorPlace = (path) => ({ path: drafts.get(path)?.deleted ? parent(path) : path, tab: 'edit', at: 0 })

/** @param {string} path */
const editLink = (path, dir = false) =>
  h(
    'a',
    { href: link(editorPlace(path)), onclick: (e) => closest(e, 'dialog')?.closest('dialog')?.close() },
    pathName(path, dir),
  )

/** @param {string[]} paths @param {number} first */
const linksTo = (paths, first) => longList(paths, (path) => h('p', null, editLink(path)), first, 'change')

// allAtOnce leads to the table that has all unsaved changes. The root has no table.
/** @param {string[]} paths */
function allAtOnce(paths) {
  const dir = common(paths)
  return dir !== '/' && h('p', null, 'To save all at once, edit ', editLink(dir, true), '.')
}

// leftOutNote names the unsaved changes that a save of some paths leaves out.
// It returns null if the save includes them all.
/** @param {string[]} saved */
export function leftOutNote(saved) {
  const others = unsavedPaths(new Set(saved))
  if (!others.length) return null
  const text = `This leaves out ${count(others.length, 'unsaved change')}:`
  return h('div.note.past.left-out', null, text, linksTo(others, listed), allAtOnce([...saved, ...others]))
}

function showUnsaved() {
  const paths = unsavedPaths()
  if (!paths.length) return
  const body = h('div.drafts', null, linksTo(paths, 10 * listed), paths.length > 1 && allAtOnce(paths))
  ask({ title: count(paths.length, 'unsaved change'), body })
}

// startUnsaved keeps the button in the top bar up to date.
export function startUnsaved() {
  const draw = soon(() => {
    const { length } = unsavedPaths()
    const button = h(
      'button.small',
      { title: 'Show the unsaved changes', onclick: showUnsaved },
      `${number(length)} unsaved`,
    )
    patch(must(query('.standing .unsaved')), length > 0 && button)
  })
  on('drafts', draw)
  draw()
}

// The common parts of the views. main.js calls the functions of a view when the place changes.

import { closest, h, patch, soon } from './dom.js'
import { on } from './feed.js'
import { clock } from './format.js'
import { gapText } from './gaps.js'
import { must } from './narrow.js'
import { place } from './place.js'
import { toast } from './toast.js'

/** @import { Gap, Reach } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */
/** @import { Collection } from './collection.js' */
/** @import { Place } from './place.js' */

/** @typedef {{ element: HTMLElement, show: () => void, moved: (before: Place) => void, hide?: () => void }} View */

// view returns a view whose content is render(redraw). It is drawn again when one of
// the collections changes, and every few seconds for texts such as "3 s ago".
/**
 * @param {Collection[]} collections
 * @param {(redraw: () => void) => Child} render
 * @returns {View & { draw: () => void }}
 */
export function view(collections, render, spec = 'section.cluster') {
  const element = h(spec)
  const draw = soon(
    () =>
      element.isConnected &&
      patch(element, collections.every((files) => files.ready || files.optional) && render(draw)),
  )
  const show = () => {
    for (const files of collections) files.open(draw)
    draw()
  }
  on('status', draw)
  on('state', draw)
  on('rights', draw)
  return {
    element,
    draw,
    show,
    moved: (before) => (place.at === before.at ? draw() : show()),
    hide: () => collections.forEach((files) => files.close()),
  }
}

/** @param {string} title @param {Child} [more] */
export const heading = (title, more) => h('header', null, h('h1', null, title), more && h('p.dim', null, more))

// thinnedNote says that a list has only some of the changes up to the rev oldest.
/** @param {number} oldest */
export const thinnedNote = (oldest) =>
  h(
    'p.note',
    null,
    `Changes up to rev ${oldest} may be missing: a full history has dropped them, or an administrator has erased them.`,
  )

// reachNote describes how far back undo reaches in a directory. Without dir, it describes a file.
// It names the gaps, if there are any.
/** @param {Reach & { dir?: string }} reach @param {Gap[] | null} [gaps] */
export function reachNote({ dir, oldest, since }, gaps) {
  const further = dir ? ' Quiet files may reach further.' : ''
  const text = oldest ? `Undo reaches back to ${clock(must(since))}.${further}` : 'Undo reaches back to the beginning.'
  return h('p.dim.reach', null, text, gaps && gaps.length > 0 && [' ', gapText(gaps)])
}

// problems returns notes about collections that are incomplete.
/** @param {...Collection} collections */
export const problems = (...collections) => [
  [...new Set(collections.map((files) => files.error?.message))]
    .filter(Boolean)
    .slice(0, 1)
    .map((text) => h('p.note.bad', null, text)),
  collections.some((files) => files.cut) &&
    h('p.note', null, 'There are too many files for this view, so it is incomplete.'),
]

/** @param {string} title @param {...Child} text */
export const emptyView = (title, ...text) => h('div.empty', null, h('h2', null, title), h('p', null, text))

/** @param {string} text */
export function copyButton(text, label = 'Copy') {
  /** @param {Event} e */
  const copy = async (e) => {
    try {
      await navigator.clipboard.writeText(text)
      toast('Copied.')
    } catch {
      // Browsers offer the clipboard only over HTTPS and on loopback.
      const code = closest(e, '.command')?.firstChild
      if (code) must(getSelection()).selectAllChildren(code)
      toast(code ? 'Press Ctrl C to copy the command.' : 'Copy the link from the address bar.')
    }
  }
  return h('button.quiet', { onclick: copy }, label)
}

// command shows a command line that the user can copy.
/** @param {string} text */
export const command = (text) => h('div.command', null, h('code', null, text), copyButton(text))

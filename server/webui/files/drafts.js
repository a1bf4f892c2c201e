// Drafts are the texts that the user has typed and not saved. They outlast their editor, and a
// reload for another token or directory.

import { base64, bytesOf, bytesOfBase64, same, textOf } from './bytes.js'
import { on, tell } from './feed.js'
import { below, order } from './format.js'
import { hasMarkers } from './merge.js'

/** @import { Bytes, Entry } from '../types/api.js' */

// A draft is based on the value base at rev. ends is its line ending. text is null if a text area would
// change other parts of the value. merging means that the page has put a merge into its text, and
// unended that neither side of that merge ends with a newline. deleted means that the file is to go.
/**
 * @typedef {{ rev: number, base?: Bytes, text: string | null, ends: string, message: string,
 *   merging?: boolean, unended?: boolean, deleted?: boolean }} Draft
 */

const newline = 0x0a

/** @type {(key: string, value: string) => unknown} */
const decode = (key, value) => (key === 'base' ? bytesOfBase64(value) : value)
/** @type {(key: string, value: Bytes) => unknown} */
const encode = (key, value) => (key === 'base' && value ? base64(value) : value)

/** @extends {Map<string, Draft>} */
class Drafts extends Map {
  /** @override @param {string} path @param {Draft} draft */
  set(path, draft) {
    super.set(path, draft)
    tell('drafts')
    return this
  }

  /** @override @param {string} path */
  delete(path) {
    const existed = super.delete(path)
    tell('drafts')
    return existed
  }
}

export const drafts = new Drafts(JSON.parse(sessionStorage.getItem('doozer.drafts') ?? '[]', decode)) // by path
sessionStorage.removeItem('doozer.drafts')

// A draft is not based on any version in another store. With rev 0, a write is
// rejected if the file exists, and the editor shows both versions.
on('store', () => {
  for (const [path, draft] of drafts) {
    if (draft.deleted) drafts.delete(path)
    else Object.assign(draft, { rev: 0, base: undefined })
  }
})

// newDraft returns a draft without changes, for a file or for a path that has none.
/** @param {Entry | null} [file] @returns {Draft} */
export function newDraft(file) {
  const text = file ? (file.bytes ? textOf(file.bytes) : null) : ''
  const ends = text?.includes('\r\n') ? '\r\n' : '\n'
  const editable = text !== null && !/\r(?!\n)/.test(text) && (ends === '\n' || !/(?<!\r)\n/.test(text))
  return {
    rev: file?.rev ?? 0,
    base: file?.bytes,
    text: editable ? text.replaceAll('\r\n', '\n') : null,
    ends,
    message: '',
  }
}

// valueOf returns the value that a draft with the given text would write.
/** @param {Draft} draft */
export const valueOf = ({ ends, unended }, text = '') =>
  bytesOf((unended ? text.replace(/\n$/, '') : text).replaceAll('\n', ends))

// isChange reports whether saving a draft would change its file.
/** @param {Draft} draft */
export const isChange = (draft) =>
  Boolean(draft.deleted) || (draft.text !== null && !same(draft.base, valueOf(draft, draft.text)))

// rebase makes a draft a change of another writer's version, which is null if the file is gone.
// text replaces its own, and may have the markers of a conflict.
/** @param {Draft} draft @param {Entry | null} theirs @param {string} [text] */
export function rebase(draft, theirs, text) {
  Object.assign(draft, { rev: theirs?.rev ?? 0, base: theirs?.bytes })
  if (draft.deleted) Object.assign(draft, newDraft(theirs), { message: draft.message }) // for a user who keeps the file after all
  if (text === undefined) return
  // Markers fill whole lines, so deleting them leaves a newline.
  const sides = [valueOf(draft, draft.text ?? ''), theirs?.bytes]
  draft.unended = hasMarkers(text) && sides.every((bytes) => bytes?.at(-1) !== newline)
  draft.merging = true
  draft.text = text.replaceAll('\r\n', '\n')
}

// draftsBelow returns the paths of the drafts below a directory, in the store's order.
/** @param {string} dir */
export const draftsBelow = (dir) => [...drafts.keys()].filter((path) => below(dir, path)).sort(order)

addEventListener('beforeunload', (e) => drafts.size && e.preventDefault())

// reload starts the page again, and hands the drafts over to it.
export function reload() {
  try {
    if (drafts.size) sessionStorage.setItem('doozer.drafts', JSON.stringify([...drafts], encode))
    drafts.clear()
  } catch {
    // They exceed the storage, so the browser asks. The user can stay, and save them.
  }
  location.reload()
}

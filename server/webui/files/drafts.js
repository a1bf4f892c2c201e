// Drafts are the texts that the user has typed and not saved. They outlast their editor, and a
// reload for another token or directory.

import { base64, bytesOfBase64 } from './bytes.js'
import { on } from './feed.js'

/** @import { Bytes } from '../types/api.js' */

// A draft is based on the value base at rev. ends is its line ending. merging means that the page
// has put a merge into its text.
/**
 * @typedef {{ rev: number, base?: Bytes, text: string | null, ends: string, message: string,
 *   merging?: boolean }} Draft
 */

/** @type {(key: string, value: string) => unknown} */
const decode = (key, value) => (key === 'base' ? bytesOfBase64(value) : value)
/** @type {(key: string, value: Bytes) => unknown} */
const encode = (key, value) => (key === 'base' && value ? base64(value) : value)

/** @type {Map<string, Draft>} */
export const drafts = new Map(JSON.parse(sessionStorage.getItem('doozer.drafts') ?? '[]', decode)) // by path
sessionStorage.removeItem('doozer.drafts')

// A draft is not based on any version in another store. With rev 0, a write is
// rejected if the file exists, and the editor shows both versions.
on('store', () => drafts.forEach((draft) => Object.assign(draft, { rev: 0, base: undefined })))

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

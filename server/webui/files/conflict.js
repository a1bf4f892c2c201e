// The choices of a user whose write was rejected because someone else was faster.

import * as api from './api.js'
import { bytesOf } from './bytes.js'
import { diffView } from './diffview.js'
import { h, name, prose } from './dom.js'
import { who } from './format.js'
import { mergeValues } from './merge.js'

/** @import { Bytes, Entry } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */

// A conflict is between the value mine and the file theirs. mine is missing if the user deletes the
// file, and theirs if someone else has. base is the value that the user started with, and authors
// have changed it since.
/** @typedef {{ base?: Bytes, mine?: Bytes, theirs: Entry | null, authors: string[] }} Conflict */
/** @typedef {ReturnType<typeof mergeValues>} Merged */

// authorsSince returns who has written a file after a rev, as far as the history knows.
/** @param {number} rev @param {Entry} file */
export async function authorsSince(rev, file) {
  const earlier = rev ? await api.log({ glob: file.path, from: rev + 1, to: file.rev }).catch(() => []) : []
  return [...earlier, file].map((change) => change.author)
}

/** @param {Conflict} conflict */
const authorsOf = ({ authors }) => [...new Set(authors.map(who))].map((author, i) => [i > 0 && ' and ', name(author)])

/** @param {Conflict} conflict */
export const causeOf = (conflict) =>
  conflict.theirs ? [authorsOf(conflict), ' changed this file first'] : 'this file was deleted'

// comparison shows both changes, and their merge if it is clean.
/** @param {Conflict} conflict @param {Merged} merged */
export function comparison(conflict, merged) {
  const { base, mine, theirs } = conflict
  /** @param {Child} title @param {Bytes} [bytes] @param {string} [message] */
  const side = (title, bytes, message) =>
    h('div', null, h('h3', null, title), message && prose(message, 'p.message'), diffView(base, bytes))
  if (!theirs) return null
  if (!merged) return [h('p', null, 'From their version to yours:'), diffView(theirs.bytes, mine)]
  return [
    !merged.clean && h('p', null, 'The two changes touch or contradict each other, so you have to choose.'),
    h(
      'div.sides',
      null,
      side([authorsOf(conflict), ' changed'], theirs.bytes, theirs.reason),
      side('You changed', mine),
    ),
    merged.clean && h('div.sides.merged', null, side('With both changes', bytesOf(merged.text))),
  ]
}

/** @param {string} spec @param {string} label @param {() => void} onclick */
export const choice = (spec, label, onclick) => h(spec, { type: 'button', onclick }, label)

// conflictView lets the user of the editor end a conflict. edit is false if the value isn't text.
/**
 * @param {Conflict & { mine: Bytes }} conflict
 * @param {{ save: (bytes: Bytes) => void, discard: () => void, edit: false | ((text?: string) => void) }} actions
 */
export function conflictView(conflict, { save, discard, edit }) {
  const merged = mergeValues(conflict.base, conflict.mine, conflict.theirs?.bytes)
  return h(
    'div.conflict',
    { tabindex: -1 },
    h('h2', null, 'Nothing was saved: ', causeOf(conflict)),
    comparison(conflict, merged),
    h(
      'div.choices',
      null,
      merged?.clean && choice('button.main', 'Save both changes', () => save(bytesOf(merged.text))),
      edit &&
        choice(merged && !merged.clean ? 'button.main' : 'button', merged ? 'Merge by hand' : 'Keep editing', () =>
          edit(merged?.text),
        ),
      choice('button', 'Overwrite with mine', () => save(conflict.mine)),
      choice('button', 'Discard mine', discard),
    ),
  )
}

// The choices of a user whose write was rejected because someone else was faster.

import { bytesOf } from './bytes.js'
import { diffView } from './diffview.js'
import { h, name, prose } from './dom.js'
import { who } from './format.js'
import { mergeValues } from './merge.js'

/** @import { Bytes, StoredFile } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */

// conflictView compares the value mine with the file theirs, which is null if it was
// deleted. base is the value that the user started with, and authors have changed it since.
// edit is false if the user can't edit the value as text.
/**
 * @param {{ base?: Bytes, mine: Bytes, theirs: StoredFile | null, authors: string[] }} versions
 * @param {{ save: (bytes: Bytes) => void, discard: () => void, edit: false | ((text?: string) => void) }} actions
 */
export function conflictView({ base, mine, theirs, authors }, { save, discard, edit }) {
  const merged = theirs && mergeValues(base, mine, theirs.bytes)
  const author = () => [...new Set(authors.map(who))].map((author, i) => [i > 0 && ' and ', name(author)])
  /** @param {string} spec @param {string} label @param {() => void} onclick */
  const button = (spec, label, onclick) => h(spec, { type: 'button', onclick }, label)
  /** @param {Child} title @param {Bytes} bytes @param {string} [message] */
  const side = (title, bytes, message) =>
    h('div', null, h('h3', null, title), message && prose(message, 'p.message'), diffView(base, bytes))
  return h(
    'div.conflict',
    { tabindex: -1 },
    h('h2', null, 'Nothing was saved: ', theirs ? [author(), ' changed this file first'] : 'this file was deleted'),
    merged && !merged.clean && h('p', null, 'The two changes touch or contradict each other, so you have to choose.'),
    merged
      ? h('div.sides', null, side([author(), ' changed'], theirs.bytes, theirs.reason), side('You changed', mine))
      : theirs && [h('p', null, 'From their version to yours:'), diffView(theirs.bytes, mine)],
    merged?.clean && h('div.sides.merged', null, side('With both changes', bytesOf(merged.text))),
    h(
      'div.choices',
      null,
      merged?.clean && button('button.main', 'Save both changes', () => save(bytesOf(merged.text))),
      edit &&
        button(merged && !merged.clean ? 'button.main' : 'button', merged ? 'Merge by hand' : 'Keep editing', () =>
          edit(merged ? merged.text : undefined),
        ),
      button('button', 'Overwrite with mine', () => save(mine)),
      button('button', 'Discard mine', discard),
    ),
  )
}

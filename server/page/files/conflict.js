// The choices of a user whose write was rejected because someone else was faster.

import { bytesOf, textOf } from './bytes.js'
import { diffView } from './diffview.js'
import { h, name, prose } from './dom.js'
import { who } from './format.js'
import { merge } from './merge.js'
import { summarize, summaryView } from './summary.js'

// conflictView compares the value mine with the file theirs, which is null if it was
// deleted. base is the value that the user started with. edit is false if the user
// can't edit the value as text.
export function conflictView({ base, mine, theirs }, { save, discard, edit }) {
  const texts = [base, mine, theirs?.bytes].map((bytes) => (bytes ? textOf(bytes) : null))
  const merged = !texts.includes(null) && merge(...texts)
  const author = () => name(who(theirs.author))
  const button = (spec, label, onclick) => h(spec, { type: 'button', onclick }, label)
  const side = (title, bytes, message) =>
    h('div', null, h('h3', null, title), message && prose(message, 'p.message'), summaryView(summarize(base, bytes), 6))
  return h(
    'div.conflict',
    { tabindex: -1 },
    h('h2', null, 'Nothing was saved: ', theirs ? [author(), ' changed this file first'] : 'this file was deleted'),
    merged &&
      h(
        'p',
        null,
        merged.clean
          ? 'You changed different lines, so you can keep both changes.'
          : 'The two changes contradict each other, so you have to choose.',
      ),
    merged
      ? h('div.sides', null, side([author(), ' changed'], theirs.bytes, theirs.reason), side('You changed', mine))
      : theirs && [h('p', null, 'From their version to yours:'), diffView(theirs.bytes, mine)],
    h(
      'div.choices',
      null,
      merged.clean && button('button.main', 'Save both changes', () => save(bytesOf(merged.text))),
      edit &&
        button(merged && !merged.clean ? 'button.main' : 'button', merged ? 'Merge by hand' : 'Keep editing', () =>
          edit(merged ? merged.text : undefined),
        ),
      button('button', 'Overwrite with mine', () => save(mine)),
      button('button', 'Discard mine', discard),
    ),
  )
}

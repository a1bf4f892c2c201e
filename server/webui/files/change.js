// The view of one change, with all its differences.

import * as api from './api.js'
import { avatar, headline, undoButton } from './cards.js'
import { longList } from './dialogs.js'
import { diffView } from './diffview.js'
import { fill, h, patch, prose } from './dom.js'
import { on } from './feed.js'
import { clock, stamp } from './format.js'
import { asFailure } from './narrow.js'
import { pathName } from './paths.js'
import { go, link, place } from './place.js'
import { sidesOf } from './versions.js'
import { copyButton, emptyView } from './view.js'

/** @import { Change, Txn } from '../types/api.js' */
/** @import { View } from './view.js' */

const mostShown = 200 // files of a transaction, until the user asks for more

// txnAt returns the transaction with a rev, or null if the history does not have it.
/** @param {number} rev */
export async function txnAt(rev) {
  const changes = await api.log({ glob: api.scope(), from: rev, to: rev, thinned: true })
  return changes.length ? { ...changes[0], changes: [...changes] } : null
}

/** @returns {View} */
export function changeView() {
  const element = h('section.cluster.narrow')
  const head = h('header.txn')
  /** @type {Txn | null} */
  let shown = null
  let failed = false

  async function show() {
    const { rev } = place
    fill(element)
    const result = await txnAt(rev).catch(asFailure)
    if (place.rev !== rev) return
    const found = result && 'changes' in result
    failed = !found
    shown = found ? result : null
    if (found) return fill(element, fill(head, header(result)), differences(result))
    const why = !result
      ? 'It does not exist, or this token may not read its files.'
      : result.code === 'TOO_LATE'
        ? 'It is older than the history.'
        : result.message
    fill(element, emptyView(`There is no change with rev ${rev}`, why))
  }
  on('rights', () => shown && patch(head, header(shown)))
  on('reset', () => element.isConnected && failed && show())
  on('store', () => element.isConnected && go({ view: 'overview' }, { replace: true })) // the rev has another meaning now
  return { element, show, moved: (before) => (place.rev !== before.rev || place.at !== before.at) && show() }
}

/** @param {Txn} txn */
const header = (txn) => [
  avatar(txn.author),
  h(
    'div',
    null,
    h('h1', null, headline(txn)),
    txn.reason && prose(txn.reason, 'p.message'),
    h(
      'p.dim.number',
      null,
      h('time', { datetime: txn.time, title: stamp(txn.time) }, clock(txn.time)),
      ` · rev ${txn.rev}`,
    ),
  ),
  h('div.buttons', null, copyButton(location.href, 'Copy link'), undoButton(txn, 'button.main', 'Undo this')),
]

/** @param {Txn} txn */
const differences = ({ changes }) => longList(changes, difference, mostShown)

/** @param {Change} change */
function difference(change) {
  const tag = h('span')
  const body = h('div', null, h('p.dim', null, 'Reading …'))
  sidesOf(change).then(
    ({ before, after }) => {
      fill(tag, !before && h('span.tag.good', null, 'new'), !after && h('span.tag.bad', null, 'deleted'))
      fill(body, before?.length || after?.length ? diffView(before, after) : h('p.dim', null, 'The file is empty.'))
    },
    (error) => fill(body, h('p.note.bad', null, error.message)),
  )
  return h(
    'section.difference',
    null,
    h('h2', null, h('a', { href: link({ path: change.path }) }, pathName(change.path)), ' ', tag),
    body,
  )
}

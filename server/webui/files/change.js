// The view of one change, with all its differences.

import * as api from './api.js'
import { avatar, headline, marksView, undoButton } from './cards.js'
import { checkClaims } from './claims.js'
import { longList } from './dialogs.js'
import { diffView } from './diffview.js'
import { fill, h, patch, prose, soon } from './dom.js'
import { feed, on } from './feed.js'
import { clock, stamp } from './format.js'
import { changeAt, isUndone } from './grouping.js'
import { people } from './journal.js'
import { asFailure } from './narrow.js'
import { pathName } from './paths.js'
import { go, link, place } from './place.js'
import { sidesOf } from './versions.js'
import { copyButton, emptyView } from './view.js'

/** @import { Change, Failure, Txn } from '../types/api.js' */
/** @import { View } from './view.js' */

const mostShown = 200 // files of a transaction, until the user asks for more

// txnAt returns the transaction with a rev. If the log lacks it, it throws why.
/** @param {number} rev @returns {Promise<Txn>} */
async function txnAt(rev) {
  const changes = await api.log({ glob: api.scope(), from: rev, to: rev, thinned: true })
  if (changes.length) return { ...changes[0], changes: [...changes] }
  throw Object.assign(new Error(), { code: rev <= changes.oldest ? 'TOO_LATE' : 'NO_REV' })
}

/** @param {number} rev @param {Failure} error */
function missingView(rev, { code, message }) {
  if (code === 'TOO_LATE')
    return emptyView(
      `The history no longer has all of rev ${rev}`,
      'It has dropped this change, or a part of it, so it can’t be undone. ',
      'The history of a single file may still have that file’s part.',
    )
  if (message) return emptyView(`Rev ${rev} can’t be read`, message)
  return emptyView(`There is no change with rev ${rev}`, 'It does not exist, or this token may not read its files.')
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
    shown = 'changes' in result ? result : null
    failed = !shown
    fill(
      element,
      'changes' in result ? [fill(head, header(result, redraw)), differences(result)] : missingView(rev, result),
    )
  }
  /** @type {() => void} */
  const redraw = soon(() => shown && element.isConnected && patch(head, header(shown, redraw)))
  on('rights', redraw)
  people.listeners.add(redraw)
  on('reset', () => element.isConnected && (failed || feed.state === 'denied') && show())
  on('store', () => element.isConnected && go({ view: 'overview' }, { replace: true })) // the rev has another meaning now
  return { element, show, moved: (before) => (place.rev !== before.rev || place.at !== before.at) && show() }
}

/** @param {Txn} txn @param {() => void} redraw */
function header(txn, redraw) {
  const change = changeAt(people.txns, txn, place.at)
  checkClaims(change, redraw)
  const others = change.revs.filter((rev) => rev !== txn.rev)
  const links = others.map((rev, i) => [i > 0 && ', ', h('a', { href: link({ rev }) }, rev)])
  return [
    avatar(txn.author),
    h(
      'div',
      null,
      h('h1', null, headline(txn)),
      change.reason && prose(change.reason, 'p.message'),
      h(
        'p.dim.number',
        null,
        h('time', { datetime: txn.time, title: stamp(txn.time) }, clock(txn.time)),
        ` · rev ${txn.rev}`,
      ),
      others.length > 0 && h('p.parts', null, 'This is one part of a change. The others have the revs ', links, '.'),
      marksView(change),
    ),
    h(
      'div.buttons',
      null,
      copyButton(location.href, 'Copy link'),
      undoButton(change, isUndone(change) ? 'button' : 'button.main', 'Undo this'),
    ),
  ]
}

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

// A card describes one transaction: who changed what, and why.

import { h, name, prose } from './dom.js'
import { spoken } from './etcd.js'
import { on } from './feed.js'
import { clock, common, count, roughlyAgo, size, stamp, who } from './format.js'
import { byPeople } from './livestate.js'
import { must } from './narrow.js'
import { nameBelow, pathName } from './paths.js'
import { link, place } from './place.js'
import { secret, summarize, summaryView } from './summary.js'
import { mayWrite } from './rights.js'
import { askUndo } from './undo.js'
import { sidesOf } from './versions.js'

/** @import { Change, Txn } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */
/** @import { Summary } from './summary.js' */

/** @typedef {{ isNew?: boolean, failed?: boolean, summary?: Summary }} Detail */

const files = 3 // per card
const largest = 64 << 10 // bytes of a value that a card summarizes
const remembered = 2000 // summaries

/** @type {Map<string, Detail>} */
const details = new Map() // by rev and path
on('reset', () => details.forEach((detail, key) => detail.failed && details.delete(key)))
on('store', () => details.clear())

// detailOf returns what is known of a change. It calls redraw when it has read more.
/** @param {Change} change @param {() => void} redraw @returns {Detail} */
function detailOf(change, redraw) {
  const key = `${change.rev} ${change.path}`
  if (change.del) return {}
  if (secret.test(spoken(change.path))) return { summary: 'value hidden' }
  if (change.len > largest) return { summary: size(change.len) }
  if (details.has(key)) return must(details.get(key))
  if (details.size > remembered) details.delete(must(details.keys().next().value))
  const detail = { summary: '…' }
  details.set(key, detail)
  sidesOf(change)
    .then(
      ({ before, after }) => Object.assign(detail, { isNew: !before, summary: summarize(before, after) }),
      () => Object.assign(detail, { failed: true, summary: size(change.len) }),
    )
    .then(redraw)
  return detail
}

/** @param {string} author */
export function avatar(author) {
  const text = who(author)
  const colour = [...text].reduce((sum, c) => sum * 7 + must(c.codePointAt(0)), 0) % 7 || 0
  return h(`span.avatar.colour${colour}`, { 'aria-hidden': 'true' }, /^\p{L}/u.exec(text)?.[0].toUpperCase() ?? '•')
}

/** @param {string} path @param {boolean} [dir] */
const pathLink = (path, dir) => h('a.path', { href: link({ path }) }, pathName(path, dir))

// headline returns a sentence such as "ann changed /app/config".
/** @param {Txn} txn @param {{ created?: boolean, show?: (path: string, dir?: boolean) => Child }} options */
export function headline({ author, changes }, { created = false, show = pathLink } = {}) {
  const verb = changes.every((change) => change.del) ? 'deleted' : created ? 'created' : 'changed'
  const dir = common(changes.map((change) => change.path))
  const object =
    changes.length === 1
      ? show(changes[0].path)
      : [count(changes.length, 'file'), dir !== '/' && [' in ', show(dir, true)]]
  return [h('b', { title: author }, name(who(author))), ` ${verb} `, object]
}

// mayUndo reports whether the user can undo a part of txn. Live state is never restored.
/** @param {Txn} txn */
export const mayUndo = (txn) =>
  !place.at && txn.changes.some(({ path, message }) => byPeople(path, message) && mayWrite(path))

/** @param {Txn} txn @param {string} spec @param {string} label */
export const undoButton = (txn, spec, label) => mayUndo(txn) && h(spec, { onclick: () => askUndo(txn) }, label)

// card returns the card of a transaction. repeats is the number of similar ones
// before it that have no card.
/** @param {Txn} txn @param {number} repeats @param {() => void} redraw */
export function card(txn, repeats, redraw) {
  const { changes } = txn
  const shown = changes
    .slice(0, changes.length > files + 1 ? files : undefined)
    .map((change) => ({ ...change, isNew: change.created === change.rev, ...detailOf(change, redraw) }))
  const dir = common(changes.map((change) => change.path))
  /** @param {Change & Detail} change */
  const file = ({ path, del, summary }) =>
    h(
      'div.file',
      null,
      changes.length > 1 && h(`a.name${del ? '.deleted' : ''}`, { href: link({ path }) }, nameBelow(dir, path)),
      summary && summaryView(summary, changes.length > 1 ? 1 : 3),
    )
  const address = link({ rev: txn.rev })
  return h(
    'article.change',
    { 'data-key': txn.rev },
    avatar(txn.author),
    h(
      'div.what',
      null,
      h(
        'p',
        null,
        headline(txn, { created: shown.length === changes.length && shown.every((change) => change.isNew) }),
      ),
      txn.reason && prose(txn.reason, 'p.message'),
      h('div.files', null, shown.filter((change) => changes.length > 1 || change.summary).map(file)),
      shown.length < changes.length &&
        h('a.rest', { href: address }, `and ${count(changes.length - files, 'more file')}`),
      repeats > 0 &&
        h(
          'a.rest',
          { href: link({ path: changes[0].path, tab: 'history' }) },
          `and ${count(repeats, 'earlier change')} of this file`,
        ),
    ),
    h(
      'div.aside',
      null,
      h(
        'a.when',
        { href: address, title: `${stamp(txn.time)}, rev ${txn.rev}. Show all differences` },
        place.at ? clock(txn.time) : roughlyAgo(txn.time),
      ),
      undoButton(txn, 'button.small', 'Undo'),
    ),
  )
}

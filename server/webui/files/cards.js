// A card describes one change: who changed what, and why.

import { checkClaims } from './claims.js'
import { h, name, prose } from './dom.js'
import { on } from './feed.js'
import { clock, common, count, roughlyAgo, size, stamp, who } from './format.js'
import { isUndone, offersRedo } from './grouping.js'
import { byPeople } from './livestate.js'
import { must } from './narrow.js'
import { nameBelow, pathName } from './paths.js'
import { link, place } from './place.js'
import { isSecret } from './secrets.js'
import { summarize, summaryView } from './summary.js'
import { mayWrite } from './rights.js'
import { askUndo } from './undo.js'
import { sidesOf } from './versions.js'

/** @import { Change, Txn } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */
/** @import { Grouped } from './grouping.js' */
/** @import { Selection } from './selection.js' */
/** @import { Summary } from './summary.js' */

/** @typedef {{ isNew?: boolean, failed?: boolean, summary?: Summary }} Detail */

const files = 3 // per card
const lines = { alone: 6, several: 2 } // changed lines of each file
const largest = 64 << 10 // bytes of a value that a card summarizes
const remembered = 2000 // summaries

/** @type {Map<string, Detail>} */
const details = new Map() // by rev, lines and path
on('reset', () => details.forEach((detail, key) => detail.failed && details.delete(key)))
on('store', () => details.clear())

// detailOf returns what is known of a change. It calls redraw when it has read more.
/** @param {Change} change @param {number} most lines @param {() => void} redraw @returns {Detail} */
function detailOf(change, most, redraw) {
  const key = `${change.rev} ${most} ${change.path}`
  if (change.del) return {}
  const unread = isSecret(change.path) ? 'value hidden' : size(change.len)
  if (change.len > largest) return { summary: unread }
  if (details.has(key)) return must(details.get(key))
  if (details.size > remembered) details.delete(must(details.keys().next().value))
  const detail = { summary: '…' }
  details.set(key, detail)
  sidesOf(change)
    .then(
      ({ before, after }) =>
        Object.assign(detail, { isNew: !before, summary: summarize(change.path, before, after, most) }),
      () => Object.assign(detail, { failed: true, summary: unread }),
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

// undoButton returns the button that undoes a change. For an undo, it says Redo.
/** @param {Grouped} change @param {string} spec @param {string} label */
export function undoButton(change, spec, label) {
  const redo = offersRedo(change)
  return mayUndo(change) && h(spec, { onclick: () => askUndo(change, redo) }, redo ? 'Redo' : label)
}

// marksView shows what a change has undone, whether it is undone itself, and whether parts are missing.
/** @param {Grouped} change */
export function marksView(change) {
  const { undo, isRedo, undone, revs, parts } = change
  /** @param {string} spec @param {number} rev @param {boolean} partial @param {string} text @param {...Child} more */
  const tag = (spec, rev, partial, text, ...more) =>
    h(spec, { href: link({ rev }) }, partial ? `Partly ${text.toLowerCase()}` : text, more)
  const did = isRedo ? 'Redid what was undone in' : 'Undid'
  const done = offersRedo(change) ? 'Redone' : 'Undone'
  const tags = [
    undo && tag('a.tag', undo.ranges[0][0], undo.partial, `${did} rev ${undo.revs.replaceAll(' ', ', ')}`),
    undone &&
      tag(
        'a.tag.past',
        undone.by.rev,
        undone.partial,
        done,
        ' by ',
        name(who(undone.by.author)),
        ` in rev ${undone.by.rev}`,
      ),
    revs.length < parts && h('span.tag.past', null, 'Only a part of a larger change'),
  ]
  return tags.some(Boolean) && h('p.marks', null, tags)
}

// filesView returns the first files of a change with their summaries, and whether all are new.
/** @param {Txn} txn @param {() => void} redraw */
function filesView({ rev, changes }, redraw) {
  const several = changes.length > 1
  const shown = changes.slice(0, changes.length > files + 1 ? files : undefined).map((change) => ({
    ...change,
    isNew: change.created === change.rev,
    ...detailOf(change, several ? lines.several : lines.alone, redraw),
  }))
  const dir = common(changes.map((change) => change.path))
  /** @param {Change & Detail} change */
  const file = ({ path, del, summary }) =>
    h(
      'div.file',
      null,
      several && h(`a.name${del ? '.deleted' : ''}`, { href: link({ path }) }, nameBelow(dir, path)),
      summary && summaryView(summary),
    )
  const rest = changes.length - shown.length
  return {
    created: !rest && shown.every((change) => change.isNew),
    view: [
      h('div.files', null, shown.filter((change) => several || change.summary).map(file)),
      rest > 0 && h('a.rest', { href: link({ rev }) }, `and ${count(rest, 'more file')}`),
    ],
  }
}

// card returns the card of a change. when formats its time.
/**
 * @param {Grouped} change
 * @param {{ redraw: () => void, when?: (time: string) => string, selection?: Selection }} list
 */
export function card(change, { redraw, when = place.at ? clock : roughlyAgo, selection }) {
  const { rev, revs, time, repeats = 0 } = change
  checkClaims(change, redraw)
  const { created, view } = filesView(change, redraw)
  const undoable = !isUndone(change) && mayUndo(change)
  const history = link({ path: change.changes[0].path, tab: 'history' })
  return h(
    `article.change${isUndone(change) ? '.undone' : ''}`,
    { 'data-key': rev, tabindex: -1 },
    h('div.sender', null, avatar(change.author), undoable && selection && h('label', null, selection.checkbox(rev))),
    h(
      'div.what',
      null,
      h('p', null, headline(change, { created })),
      change.reason && prose(change.reason, 'p.message'),
      marksView(change),
    ),
    h(
      'div.values',
      null,
      view,
      repeats > 0 && h('a.rest', { href: history }, `and ${count(repeats, 'earlier change')} of this file`),
    ),
    h(
      'div.aside',
      null,
      h(
        'a.when',
        { href: link({ rev }), title: `${stamp(time)}. Show all differences` },
        h('span', null, when(time)),
        ' ',
        h('span', null, revs.length > 1 ? `${revs.length} revs from ${rev}` : `rev ${rev}`),
      ),
      undoable && undoButton(change, 'button.small', 'Undo'),
    ),
  )
}

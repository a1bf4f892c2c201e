// The preview of a plan. What the plan loses comes first.

import { longList } from './dialogs.js'
import { diffView } from './diffview.js'
import { h, name, prose } from './dom.js'
import { spoken } from './etcd.js'
import { clock, count, order, who } from './format.js'
import { skippedView } from './gaps.js'
import { pathName } from './paths.js'
import { secret, summarize, summaryView } from './summary.js'

/** @import { Gap } from '../types/api.js' */
/** @import { Later, Step } from './restore.js' */

const listed = 50 // rows, until the user asks for more
const nothing = 'There is nothing to do: the files already have these values, or running programs need them.'
const conjunction = new Intl.ListFormat('en')

// labelOf returns the text of the button that executes steps. It counts their losses.
/** @param {string} action @param {Step[]} steps */
export function labelOf(action, steps) {
  const overwritten = steps.filter((step) => step.lost && step.bytes).length
  const deleted = steps.filter((step) => step.lost && !step.bytes).length
  const parts = [
    action,
    deleted > 0 && `delete ${count(deleted, 'newer file')}`,
    overwritten > 0 && `overwrite ${count(overwritten, 'later change')}`,
  ]
  return conjunction.format(parts.filter((part) => part !== false))
}

// previewOf shows steps, and what they leave out: gaps, and the steps that the user may not write.
/** @param {Step[]} steps @param {Gap[]} gaps @param {Step[]} forbidden */
export const previewOf = (steps, gaps, forbidden) => [
  steps.length > 1 && h('p.dim', null, `This changes ${count(steps.length, 'file')}.`),
  lossNote(steps),
  longList(steps.toSorted(byHarm), stepView, listed),
  !steps.length && !forbidden.length && h('p', null, nothing),
  longList(forbidden, forbiddenView, listed),
  longList(gaps, skippedView, listed),
]

/** @param {Step} step */
const rank = ({ lost, kept, bytes }) => (lost ? (bytes ? 1 : 0) : kept ? 2 : 3)

// byHarm puts deletions of newer files first, and then the newest changes that are overwritten.
/** @param {Step} a @param {Step} b */
const byHarm = (a, b) => rank(a) - rank(b) || (a.lost ? b.rev - a.rev : 0) || order(a.path, b.path)

// lossNote names all authors who lose a change, so that one file among thousands stands out.
/** @param {Step[]} steps */
function lossNote(steps) {
  /** @type {Map<string, number>} */
  const files = new Map() // by author
  for (const { lost } of steps) {
    if (lost && !lost.del) files.set(who(lost.author), (files.get(who(lost.author)) ?? 0) + 1)
  }
  const authors = [...files]
    .sort((a, b) => a[1] - b[1])
    .map(([author, n], i) => [i > 0 && ', ', name(author, 'bdi.who'), ` (${count(n, 'file')})`])
  return authors.length > 0 && h('p.note.bad', null, 'You will discard later changes by ', authors, '.')
}

/** @param {Later} file */
const laterView = (file) =>
  file.del
    ? 'This file was deleted later.'
    : [
        name(who(file.author)),
        ` wrote this file at ${clock(file.time)}`,
        file.reason && [': ', prose(file.reason, 'bdi.message')],
        '.',
      ]

/** @param {Step} step */
function stepView({ path, now, bytes, kept, lost }) {
  const compare = h('button.link', { type: 'button', onclick: showLoss }, 'Show what is lost')
  function showLoss() {
    compare.closest('.step')?.append(diffView(now, bytes))
    compare.remove()
  }
  return h(
    'div.step',
    null,
    h(
      'p',
      null,
      h('span.path', null, pathName(path)),
      ' ',
      !bytes && h('span.tag.bad', null, 'will be deleted'),
      !now && h('span.tag.good', null, 'comes back'),
      now && bytes && lost && h('span.tag.bad', null, 'will be overwritten'),
    ),
    now && bytes && summaryView(secret.test(spoken(path)) ? 'value hidden' : summarize(now, bytes), 8),
    kept && h('p.dim', null, laterView(kept), ' That change stays.'),
    lost && h('p.wrong', null, laterView(lost), ' ', now && compare),
  )
}

/** @param {Step} step */
const forbiddenView = ({ path }) =>
  h(
    'div.step',
    null,
    h('span.path', null, pathName(path)),
    ' ',
    h('span.tag', null, 'skipped'),
    ' ',
    h('span.dim', null, 'you may not write it'),
  )

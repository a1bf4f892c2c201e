// The list of changes in a directory, starting with the newest.

import * as api from './api.js'
import { card } from './cards.js'
import { h, paced, patch, soon } from './dom.js'
import { on, onPoll } from './feed.js'
import { who } from './format.js'
import { Journal, people } from './journal.js'
import { byPeople, ofPrograms } from './livestate.js'
import { link, place } from './place.js'
import { heading, reachNote, thinnedNote } from './view.js'

/** @import { Gap, Txn } from '../types/api.js' */
/** @import { View } from './view.js' */

const step = 25 // cards
const longestRun = 3 // similar transactions that get a card each

// similar reports whether two transactions look like a program rewriting its file.
/** @param {Txn} a @param {Txn} b */
const similar = (a, b) =>
  a.changes.length === 1 &&
  b.changes.length === 1 &&
  a.changes[0].path === b.changes[0].path &&
  !a.changes[0].del &&
  !b.changes[0].del &&
  who(a.author) === who(b.author) &&
  a.reason === b.reason

// cardsOf returns the cards of the newest transactions up to the selected rev, whether
// the journal has more, and the index of the oldest transaction that they show.
/** @param {Journal} journal @param {number} most @param {() => void} redraw */
export function cardsOf({ txns }, most, redraw) {
  const cards = []
  let i = txns.findLastIndex((txn) => !place.at || txn.rev <= place.at)
  while (i >= 0 && cards.length < most) {
    let run = 1
    while (i - run >= 0 && similar(txns[i], txns[i - run])) run++
    if (run <= longestRun) run = 1
    cards.push(card(txns[i], run - 1, redraw))
    i -= run
  }
  return { cards, more: i >= 0, shownFrom: i + 1 }
}

/** @type {Changes | null} */
let shown = null // the list that receives changes
on('change', (change) => shown?.own && shown.journal.apply(change))
on('reset', () => shown?.own && shown.journal.load())
onPoll(() => shown && !place.at && !api.isWatched(shown.journal.dir) && shown.journal.load())
on('status', () => shown?.draw())
on('rights', () => shown?.draw())

// Changes is the list for one directory. With all, or in a directory of programs, it
// includes the changes by programs.
export class Changes {
  /** @param {string} dir @param {boolean} all */
  constructor(dir, all) {
    all ||= ofPrograms(dir)
    this.own = all || dir !== api.root()
    this.journal = this.own
      ? new Journal({ dir, keep: all ? () => true : byPeople, to: place.at, wanted: step })
      : people
    this.element = h('div.changes')
    this.most = step
    /** @type {Gap[] | null} */
    this.gaps = null
    this.gapsAt = 0 // the rev for which gaps was requested
    this.draw = soon(() => patch(this.element, this.content()))
    this.changed = all ? paced(1000, this.draw) : this.draw // programs write faster than people read
    shown?.close()
    shown = this
    this.journal.listeners.add(this.changed)
    if (this.own) this.journal.load().then(this.draw)
    this.draw()
  }

  close() {
    this.journal.listeners.delete(this.changed)
    if (this.own) this.journal.run = null
    if (shown === this) shown = null
  }

  content() {
    const { journal } = this
    const { cards, more, shownFrom } = cardsOf(journal, this.most, this.draw)
    if (cards.length < this.most) journal.want(journal.txns.length + 1)
    const older = () => {
      this.most += step
      this.draw()
    }
    return [
      journal.error && h('p.note.bad', null, journal.error.message),
      cards.length
        ? h('div.list', null, cards)
        : !journal.error && h('p.empty', null, journal.complete ? 'The history has no changes here.' : 'Reading …'),
      journal.txns[shownFrom]?.rev <= journal.oldest && thinnedNote(journal.oldest),
      cards.length === this.most &&
        (more || !journal.complete) &&
        h('button.older', { onclick: older }, 'Show older changes'),
      journal.ready && !journal.error && reachNote(journal, this.gapsFrom(journal.txns[shownFrom]?.rev)),
    ]
  }

  // gapsFrom returns the files that have lost changes from a rev on. By default, it begins at the
  // last lost rev. It returns an earlier result until it has read them.
  gapsFrom(rev = Infinity) {
    const { dir, oldest } = this.journal
    if (!oldest) return null
    const at = Math.max(Math.min(rev, oldest) - 1, 1)
    if (at !== this.gapsAt) {
      this.gapsAt = at
      /** @param {Gap[] | null} gaps */
      const show = (gaps) => {
        if (at !== this.gapsAt) return
        this.gaps = gaps
        this.draw()
      }
      api.gaps(api.globBelow(dir), { at }).then(show, () => show(null))
    }
    return this.gaps
  }
}

// authorTabs lets the user include the changes by programs.
function authorTabs() {
  /** @param {string} id @param {string} text @param {string} [title] */
  const tab = (id, text, title) =>
    h('a', { href: link({ tab: id }), title, 'aria-current': (place.tab === 'all') === (id === 'all') && 'page' }, text)
  return h(
    'nav.tabs',
    { 'aria-label': 'Changes to show' },
    tab('', 'By people'),
    tab('all', 'By people and programs', 'Includes sessions, locks, queues and the cluster’s own files'),
  )
}

/** @returns {View} */
export function changesView() {
  const head = h('div')
  const body = h('div')
  /** @type {Changes | null} */
  let list = null
  const show = () => {
    patch(head, heading('Changes'), authorTabs())
    list = new Changes(api.root(), place.tab === 'all')
    body.replaceChildren(list.element)
  }
  return {
    element: h('section.cluster.narrow', null, head, body),
    show,
    moved: (before) => (place.at !== before.at || place.tab !== before.tab) && show(),
    hide: () => list?.close(),
  }
}

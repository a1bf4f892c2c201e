// The list of changes in a directory, starting with the newest.

import * as api from './api.js'
import { card } from './cards.js'
import { h, paced, patch, soon } from './dom.js'
import { on, onPoll } from './feed.js'
import { filtered, filterForm, isFiltered } from './filter.js'
import { clock, count, date, minute, now } from './format.js'
import { firstOf, grouped, isUndone } from './grouping.js'
import { Journal, people } from './journal.js'
import { byPeople, ofPrograms } from './livestate.js'
import { link, place } from './place.js'
import { Selection } from './selection.js'
import { heading, reachNote, thinnedNote } from './view.js'

/** @import { Gap } from '../types/api.js' */
/** @import { Grouped } from './grouping.js' */
/** @import { View } from './view.js' */

const step = 25 // cards
const dayName = new Intl.DateTimeFormat('en-GB', { dateStyle: 'full' })

/** @param {{ time: string }} change */
const dayOf = ({ time }) => date(new Date(time))

/** @param {string} time */
function dayTitle(time) {
  const today = new Date(now())
  const yesterday = new Date(today.getFullYear(), today.getMonth(), today.getDate() - 1)
  return { [date(today)]: 'Today', [date(yesterday)]: 'Yesterday' }[dayOf({ time })] ?? dayName.format(new Date(time))
}

// searchNote describes how far the filter has looked.
/** @param {Journal} journal */
function searchNote({ txns, complete, full }) {
  const reach = `${count(txns.length, 'change')}, back to ${clock(txns[0].time)}`
  if (complete) return `Searched the whole history: ${reach}.`
  return full ? `Searched only the newest ${reach}. For older ones, use doozer log.` : `Searching … ${reach}.`
}

/** @type {Changes | null} */
let shown = null // the list that receives changes
on('change', (change) => shown?.own && shown.journal.apply(change))
on('reset', () => shown?.own && shown.journal.load())
onPoll(() => shown && !place.at && !api.isWatched(shown.journal.dir) && shown.journal.load())
on('store', () => shown?.selection.clear())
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
    this.selection = new Selection(this.draw)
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
    const { journal, selection } = this
    const found = firstOf(filtered(grouped(journal.txns, place.at)), this.most + 1)
    const listed = found.slice(0, this.most)
    const ended = journal.complete || journal.full
    const isFull = listed.length === this.most
    if (!isFull) journal.want(journal.txns.length + 1)
    for (const change of listed.filter(isUndone)) selection.revs.delete(change.rev)
    const last = listed.at(-1)
    const from = isFull ? (last?.from ?? last?.rev) : journal.txns[0]?.rev // the oldest rev that was looked at
    const none = isFiltered() ? 'No change matches.' : 'The history has no changes here.'
    const older = () => {
      this.most += step
      this.draw()
    }
    return [
      journal.error && h('p.note.bad', null, journal.error.message),
      this.days(listed),
      !listed.length && !journal.error && h('p.empty', null, ended ? none : 'Reading …'),
      !isFull && isFiltered() && journal.txns.length > 0 && h('p.dim.searched', null, searchNote(journal)),
      from !== undefined && from <= journal.oldest && thinnedNote(journal.oldest),
      isFull && (found.length > this.most || !ended) && h('button.older', { onclick: older }, 'Show older changes'),
      journal.ready && !journal.error && reachNote(journal, this.gapsFrom(from)),
      !place.at && selection.bar(),
    ]
  }

  /** @param {Grouped[]} listed */
  days(listed) {
    /** @param {string} time */
    const when = (time) => minute(new Date(time))
    const list = { redraw: this.draw, when, selection: this.selection }
    /** @type {Map<string, Grouped[]>} */
    const days = new Map()
    for (const change of listed) days.set(dayOf(change), [...(days.get(dayOf(change)) ?? []), change])
    return [...days].map(([day, changes]) =>
      h(
        'section.day',
        { 'data-key': day },
        h('h2', null, dayTitle(changes[0].time)),
        h(
          'div.list',
          null,
          changes.map((change) => card(change, list)),
        ),
      ),
    )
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
  const filter = filterForm()
  const body = h('div')
  /** @type {Changes | null} */
  let list = null
  const showHead = () => {
    patch(head, heading('Changes'), authorTabs())
    filter.show()
  }
  const show = () => {
    showHead()
    list = new Changes(api.root(), place.tab === 'all')
    body.replaceChildren(list.element)
  }
  return {
    element: h('section.cluster.narrow', null, head, filter.element, body),
    show,
    moved: (before) => {
      if (place.at !== before.at || place.tab !== before.tab) return show()
      showHead()
      list?.draw()
    },
    hide: () => list?.close(),
  }
}

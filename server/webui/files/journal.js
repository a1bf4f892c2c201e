// A journal has the transactions in a directory, and keeps them up to date. The log
// can't omit the files of programs, so a journal reads it backwards in pages and
// filters them.

import * as api from './api.js'
import { feed, on } from './feed.js'
import { below } from './format.js'
import { byPeople } from './livestate.js'
import { asFailure } from './narrow.js'

/** @import { Change, Failure, Txn } from '../types/api.js' */

/** @typedef {{ next: number, busy: boolean, early: Change[] | null, huge?: boolean, logged?: number }} Run */

const pages = { first: 500, later: 10000, huge: 70000 } // changes per request; no transaction fills the last
const most = 50000 // transactions that a journal keeps

export class Journal {
  // keep(path, message) selects the changes. The journal starts at the rev to, or at the current rev
  // if that is 0. It reads until it has at least wanted transactions.
  /**
   * @param {{ dir: string, keep: (path: string, message?: string) => boolean, to?: number, wanted: number }} options
   */
  constructor({ dir, keep, to = 0, wanted }) {
    this.dir = dir
    this.keep = keep
    this.to = to
    this.wanted = wanted
    /** @type {Set<() => void>} */
    this.listeners = new Set()
    /** @type {Txn[]} */
    this.txns = [] // starting with the oldest
    this.ready = false // the first page has arrived
    this.complete = false // there are no older transactions
    this.oldest = 0 // changes up to this rev may be missing
    /** @type {string | undefined} */
    this.since = '' // the time of that rev
    /** @type {Failure | null} */
    this.error = null
    /** @type {Run | null} */
    this.run = null // the current load
  }

  // full reports whether the journal reads no older transactions, although there are some.
  get full() {
    return !this.complete && this.txns.length >= most
  }

  // load reads the journal from the start. The previous transactions remain until
  // the first page arrives.
  load() {
    this.run = { next: this.to, busy: false, early: [] }
    this.complete = false
    return this.extend()
  }

  // want reads older transactions until there are n.
  /** @param {number} n */
  want(n) {
    this.wanted = Math.max(this.wanted, n)
    if (!this.error) this.extend()
  }

  async extend() {
    const { run } = this
    if (!run || run.busy) return
    run.busy = true
    try {
      while (run === this.run && (run.early || (!this.complete && this.txns.length < Math.min(this.wanted, most))))
        await this.readPage(run)
    } catch (error) {
      if (run === this.run) {
        this.error = asFailure(error)
        if (this.error.code === 'DENIED') this.txns = []
        this.ready = true
        this.changed()
      }
    }
    run.busy = false
  }

  /** @param {Run} run */
  async readPage(run) {
    const limit = run.early ? pages.first : run.huge ? pages.huge : pages.later
    const page = await api.log({ glob: api.globBelow(this.dir), to: run.next, limit, thinned: true })
    if (run !== this.run) return
    const complete = page.length < limit
    run.next = page[0]?.rev // a full page may lack a part of its first transaction
    run.huge = run.next === page.at(-1)?.rev
    /** @type {Txn[]} */
    const txns = []
    for (const change of page) {
      if ((complete || change.rev > run.next) && this.keep(change.path, change.message)) append(txns, change)
    }
    if (run.early) {
      for (const change of run.early) if (change.rev > (page.at(-1)?.rev ?? 0)) append(txns, change)
      run.early = null
      run.logged = page.at(-1)?.rev
      this.txns = txns
    } else this.txns = txns.concat(this.txns)
    this.complete = complete
    this.oldest = page.oldest
    this.since = page.since
    this.ready = true
    this.error = null
    this.changed()
  }

  /** @param {Change} change */
  apply(change) {
    if (this.to || !this.run || !below(this.dir, change.path) || !this.keep(change.path, change.message)) return
    if (this.run.early) return void this.run.early.push(change)
    if (change.rev <= (this.run.logged ?? 0)) return // the log was faster
    append(this.txns, change)
    if (this.txns.length > most * 1.2) {
      this.txns = this.txns.slice(-most)
      this.run = { next: this.txns[0].rev - 1, busy: false, early: null }
      this.complete = false
    }
    this.changed()
  }

  changed() {
    for (const fn of this.listeners) fn()
  }
}

/** @param {Txn[]} txns @param {Change} change */
function append(txns, change) {
  const { rev, time, author, reason } = change
  const last = txns.at(-1)
  if (last?.rev === rev) last.changes.push(change)
  else txns.push({ rev, time, author, reason, changes: [change] })
}

// people has the changes by people in the whole store.
export const people = new Journal({ dir: api.root(), keep: byPeople, wanted: most })

on('change', (change) => people.apply(change))
on('reset', () => people.load())
on('state', () => feed.state === 'live' && people.error && people.load())
on('store', () => {
  people.txns = []
})

// The feed is the only watch of the page. All views get their updates from it.

import * as api from './api.js'
import { asFailure } from './narrow.js'

/** @import { Change, Failure, Status, WatchEvent } from '../types/api.js' */

/** @typedef {'connecting' | 'live' | 'lost' | 'denied'} State */
/** @typedef {{ change: [Change], store: [], reset: [], state: [], status: [], rights: [], login: [], drafts: [] }} Events */

const pauses = [200, 500, 1000, 2000, 5000] // before a retry, in milliseconds

export const feed = {
  rev: 0, // all changes up to this rev were delivered
  /** @type {State} */
  state: 'connecting',
  why: '',
  alone: false, // the node knows no leader: its state may be outdated, and it accepts no writes
  expired: false, // a proxy in front of the node wants a new login
  /** @type {Status | null} */
  status: null, // the last response to /v1/status
  /** @type {Failure | null} */
  statusError: null, // set if the last request for the status failed
}

let last = '' // id of the last event: its rev, and a fraction that identifies the store
let store = '' // that fraction
let missed = false // whether the views may have missed changes

/** @type {{ [K in keyof Events]: ((...args: Events[K]) => void)[] }} */
const listeners = { change: [], store: [], reset: [], state: [], status: [], rights: [], login: [], drafts: [] }

// on registers fn for an event: a change, another store at this address, a reset
// after missed changes, a new state, a new status, the user's rights, the end or renewal
// of a login, or a change of the drafts. A reset follows each change of the store.
/** @template {keyof Events} K @param {K} kind @param {(...args: Events[K]) => void} fn */
export const on = (kind, fn) => listeners[kind].push(fn)

// onPoll registers fn for the times at which a view reads the files again that the watch doesn't cover.
/** @param {() => void} fn */
export const onPoll = (fn) => on('status', () => feed.state === 'live' && fn())

/** @template {keyof Events} K @param {K} kind @param {Events[K]} args */
export const tell = (kind, ...args) => listeners[kind].forEach((fn) => fn(...args))

/** @param {State} state */
function say(state, why = '') {
  if (feed.state === state && feed.why === why) return
  Object.assign(feed, { state, why })
  tell('state')
}

// visible waits until a hidden tab is shown.
export const visible = () => new Promise((done) => document.addEventListener('visibilitychange', done, { once: true }))

// follow watches a glob until the page closes. After a broken connection, it resumes
// after the last event. It also retries after a denial, because rules change.
/** @param {string} glob */
export async function follow(glob) {
  for (let failed = 0, begun = false; ; failed++) {
    if (document.hidden) await visible()
    try {
      for await (const message of api.watch(glob, last)) {
        // The next changes have left the store's history, or this is another store, so
        // reload everything.
        if (message.kind === 'snapshot') {
          missed = true
          last = ''
          feed.rev = 0
          break
        }
        failed = 0
        if (!begun) catchUp(message.rev)
        begun = true
        take(message)
        if (missed) tell('reset')
        missed = false
      }
      say('connecting')
    } catch (thrown) {
      const error = asFailure(thrown)
      const isRevoked = error.code === 'DENIED' && begun && feed.state !== 'denied'
      missed ||= error.code === 'DENIED'
      say(error.code === 'DENIED' ? 'denied' : failed ? 'lost' : 'connecting', error.message)
      if (isRevoked) tell('reset') // the reads fail, and the views drop their values
    }
    await new Promise((done) => setTimeout(done, pauses[Math.min(failed, pauses.length - 1)]))
  }
}

// catchUp makes the views reload if they have read a rev before the start of the watch.
/** @param {number} start */
async function catchUp(start) {
  if ((await api.firstRev()) < start) tell('reset')
}

// heed reads the status of the node, until the page closes. When there is a leader
// again, the views reload.
export async function heed() {
  for (let old = false; ;) {
    if (document.hidden) await visible()
    Object.assign(
      feed,
      await api.status().then(
        (status) => ({ status, statusError: null }),
        (statusError) => ({ statusError }),
      ),
    )
    setExpired(feed.statusError?.status === 401)
    const leader = feed.statusError ? null : feed.status?.leader
    const alone = leader === 0
    if (alone !== feed.alone) {
      feed.alone = alone
      api.setAlone(alone)
      missed ||= alone && !feed.rev
      tell('state')
      if (alone) tell('reset') // reads that wait for a leader would fail
    }
    if (old && leader) tell('reset')
    tell('status')
    old = leader ? false : old || alone
    await new Promise((done) => setTimeout(done, api.glance))
  }
}

// An open watch outlasts the login, but the reads of the views fail. So they reload afterwards.
/** @param {boolean} expired */
function setExpired(expired) {
  if (expired === feed.expired) return
  feed.expired = expired
  tell('login')
  tell('state')
  if (!expired) tell('reset')
}

/** @param {WatchEvent} event */
function take({ id, rev, changes }) {
  last = id
  const before = store
  store = id.split('.')[1] ?? before // a node that is starting may not know its store yet
  if (before && store !== before) tell('store')
  for (const change of changes) tell('change', change)
  feed.rev = Math.max(feed.rev, rev)
  say('live')
}

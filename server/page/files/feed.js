// The feed is the only watch of the page. All views get their updates from it.

import * as api from './api.js'

const pauses = [200, 500, 1000, 2000, 5000] // before a retry, in milliseconds
const glance = 4000 // between two checks for a leader, in milliseconds

export const feed = {
  rev: 0, // all changes up to this rev were delivered
  oldest: 0, // the lowest rev at which the tree can be read
  state: 'connecting', // or live, lost, denied
  why: '',
  alone: false, // the node knows no leader: its state may be outdated, and it accepts no writes
}

let last = '' // id of the last event: its rev, and a fraction that identifies the store
let store = '' // that fraction
let missed = false // whether the views may have missed changes

const listeners = { change: [], store: [], reset: [], state: [], rev: [] }

// on registers fn for an event: a change, another store at this address, a reset
// after missed changes, a new state, or a higher rev. A reset follows each change of
// the store.
export const on = (kind, fn) => listeners[kind].push(fn)

const tell = (kind, ...args) => listeners[kind].forEach((fn) => fn(...args))

function say(state, why = '') {
  if (feed.state === state && feed.why === why) return
  Object.assign(feed, { state, why })
  tell('state')
}

// seen waits until the tab is visible.
const seen = () =>
  new Promise((done) => {
    if (document.hidden) document.addEventListener('visibilitychange', done, { once: true })
    else done()
  })

// follow watches a glob until the page closes or access is denied. After a broken
// connection, it resumes after the last event.
export async function follow(glob) {
  for (let failed = 0; ; failed++) {
    await seen()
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
        take(message)
        if (missed) tell('reset')
        missed = false
      }
      say('connecting')
    } catch (error) {
      if (error.code === 'DENIED') return say('denied', error.message)
      say(failed ? 'lost' : 'connecting', error.message)
    }
    await new Promise((done) => setTimeout(done, pauses[Math.min(failed, pauses.length - 1)]))
  }
}

// heed checks whether the node has a leader, until the page closes. When there is a
// leader again, the views reload.
export async function heed() {
  for (let old = false; ;) {
    await seen()
    const leader = await api.status().then(
      (node) => node.leader,
      () => null,
    ) // follow reports the error
    const alone = leader === 0
    if (alone !== feed.alone) {
      feed.alone = alone
      api.setAlone(alone)
      missed ||= alone && !feed.rev
      tell('state')
    }
    if (old && leader) tell('reset')
    old = leader ? false : old || alone
    await new Promise((done) => setTimeout(done, glance))
  }
}

function take({ id, rev, changes }) {
  last = id
  const before = store
  store = id.split('.')[1] ?? before // a node that is starting may not know its store yet
  if (before && store !== before) tell('store')
  for (const change of changes) tell('change', change)
  if (rev > feed.rev) {
    feed.rev = rev
    tell('rev')
  }
  say('live')
}

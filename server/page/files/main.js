// The entry point of the page. It connects the views with the address, the feed and
// the keyboard.

import * as api from './api.js'
import { askPath, askToken, showKeys } from './dialogs.js'
import { fill, h, soon } from './dom.js'
import { feed, follow, heed, on } from './feed.js'
import { number } from './format.js'
import { locksView } from './locks.js'
import { nodesView } from './nodes.js'
import { Pane } from './pane.js'
import { go, link, onPlace, place } from './place.js'
import { redisView } from './redis.js'
import { ringsView } from './rings.js'
import { Side } from './side.js'
import { startTime, step } from './time.js'

const main = document.getElementById('main')
const makers = { files: filesView, nodes: nodesView, locks: locksView, rings: ringsView, redis: redisView }
const views = {} // views that have been opened
let shown = null

function filesView() {
  const side = new Side({ create: askPath })
  const pane = new Pane()
  const element = h('div.files', null, side.element, pane.element)
  const narrow = () => element.classList.toggle('detail', place.path !== '/' || place.tab === 'changes')
  return {
    element,
    side,
    show: () => {
      narrow()
      side.load()
      pane.show()
    },
    moved: (before) => {
      narrow()
      if (place.at !== before.at) side.load()
      else if (place.find !== before.find) side.find(place.find)
      else if (place.path !== before.path) side.reveal(place.path)
      side.select()
      if (place.at !== before.at || place.path !== before.path || place.tab !== before.tab) pane.show()
    },
  }
}

function arrive(before) {
  const view = (views[place.view] ??= makers[place.view]())
  for (const a of document.querySelectorAll('.views a')) {
    if (a.dataset.view === place.view) a.setAttribute('aria-current', 'page')
    else a.removeAttribute('aria-current')
    a.href = link(
      a.dataset.view === 'files' ? { path: place.view === 'files' ? '/' : place.path } : { view: a.dataset.view },
    )
  }
  document.title = `${place.view === 'files' ? place.path : place.view} · doozer`
  if (view === shown && view.moved) return view.moved(before)
  if (view !== shown) {
    shown?.hide?.()
    shown = view
    fill(main, view.element)
  } else if (place.at === before.at) return
  view.show()
}

const states = {
  connecting: () => 'Connecting',
  live: () => `rev ${number(feed.rev)}`,
  lost: () => 'No connection',
  denied: () => 'Not allowed',
  alone: () => 'No leader, read only',
}

function tellState() {
  const live = document.querySelector('.live')
  const state = feed.alone && feed.state !== 'denied' ? 'alone' : feed.state
  live.dataset.state = state
  live.title = state === 'alone' ? 'This node has no majority. Its data may be outdated.' : feed.why
  live.querySelector('.said').textContent = states[state]()
  if (feed.state === 'denied') askToken(feed.why)
}

function key(e) {
  if (e.ctrlKey || e.metaKey || e.altKey || e.target.closest('input, textarea, select, dialog')) return
  const file = place.view === 'files' && place.path !== '/'
  const keys = {
    '/': () => {
      go({ view: 'files' })
      views.files.side.input.focus()
    },
    '?': showKeys,
    '[': () => step(-1),
    ']': () => step(1),
    n: () => go({ at: 0 }),
    e: () => file && !place.at && go({ tab: 'edit' }),
    h: () => file && go({ tab: 'history' }),
    ...Object.fromEntries(Object.keys(makers).map((view, i) => [i + 1, () => go({ view })])),
  }
  if (!keys[e.key]) return
  e.preventDefault()
  keys[e.key]()
}

document.getElementById('help').addEventListener('click', showKeys)
document.addEventListener('keydown', key)
on('state', tellState)
on('rev', soon(tellState))
onPlace((_, before) => arrive(before))

// The feed starts before the views read any data, so they miss no changes.
const begun = new Promise((done) => on('state', done))
follow(api.scope())
heed()
await begun
startTime()
arrive(place)

// The bar at the bottom shows when people made changes, and selects the time at which
// the store is shown.

import * as api from './api.js'
import { Axis } from './axis.js'
import { headline } from './cards.js'
import { fill, h, icon, late, paced, patch, query, soon } from './dom.js'
import { feed, on } from './feed.js'
import { below, clock, count, now } from './format.js'
import { people } from './journal.js'
import { asFailure, must } from './narrow.js'
import { pathName } from './paths.js'
import { go, onPlace, place } from './place.js'
import { toast } from './toast.js'
import { parseWhen, revAt, revOf } from './when.js'

/** @import { Change, Txn } from '../types/api.js' */
/** @import { When } from './when.js' */

const steps = 2000 // positions of the slider
const thumb = 8 // pixels between the ends of the slider and those of the axis

const bar = must(query('.time'))
const range = h('input', {
  type: 'range',
  min: 0,
  max: steps,
  value: steps,
  'aria-label': 'Time',
  oninput: slide,
  onkeydown: key,
})
const drawing = h('div.axis', { 'aria-hidden': 'true' })
const hint = h('div.hint', { hidden: true })
const track = h(
  'div.track',
  {
    onpointermove: point,
    onpointerleave: () => {
      hint.hidden = true
    },
  },
  drawing,
  range,
  hint,
)
/** @type {HTMLInputElement} */
const typed = h('input', {
  type: 'text',
  placeholder: 'Go to 14:05',
  'aria-label': 'Go to a time',
  autocomplete: 'off',
  oninput: () => typed.setCustomValidity(''),
})
const said = h('p.said', { role: 'status' })
const back = h(
  'button.quiet.square',
  { title: 'Previous change ([)', 'aria-label': 'Previous change', onclick: () => step(-1) },
  icon('back'),
)
const forth = h(
  'button.quiet.square',
  { title: 'Next change (])', 'aria-label': 'Next change', onclick: () => step(1) },
  icon('forth'),
)
const banner = h(
  'div.banner',
  null,
  said,
  h('button.now', { title: 'Back to now (n)', onclick: () => go({ at: 0 }) }, 'Back to now'),
)

/** @type {Axis} */
let axis // set by draw, which also reveals the bar
/** @type {Change & { at: number } | null} */
let last = null // the last change up to the selected rev
let sliding = 0 // counts moves of the slider; 0 once the last one has taken effect

// moment returns the selected time, or 0 if no past rev is selected or its time is unknown.
export const moment = () => place.time || (last?.at === place.at && Date.parse(last.time)) || 0

/** @param {number} at */
const visit = (at, time = 0) => go({ at, time }, { replace: Boolean(place.at) })

// travel shows the store as it was at a result of parseWhen.
/** @param {When} when */
export async function travel(when) {
  try {
    visit(await revOf(when), when.time)
  } catch (error) {
    toast(asFailure(error).message)
  }
}

// step goes to the previous or next change by people.
/** @param {number} direction */
export function step(direction) {
  const { txns } = people
  const shown = txns.findLastIndex((txn) => !place.at || txn.rev <= place.at)
  const to = txns[shown + direction]
  if (to || direction > 0) visit(to?.rev ?? 0)
}

/** @param {KeyboardEvent} e */
function key(e) {
  const direction = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 }[e.key]
  if (!direction) return
  e.preventDefault()
  step(direction)
}

function slide() {
  settle(range.valueAsNumber / steps, ++sliding)
}

// settle selects a position when the slider has stopped. It snaps to a nearby change.
/** @type {(share: number, move: number) => void} */
const settle = late(90, async (share, move) => {
  const time = axis.time(share)
  const near = axis.near(share).at(-1)
  const rev = share === 1 ? 0 : (near?.rev ?? (await revAt(time, feed.rev).catch(() => people.txns[0]?.rev ?? 0)))
  if (move !== sliding) return
  sliding = 0
  visit(rev, rev && !near && rev !== people.txns[0]?.rev ? time : 0)
  draw()
})

// point shows who changed what at the time under the pointer.
/** @param {PointerEvent} e */
function point(e) {
  const box = drawing.getBoundingClientRect()
  const share = Math.max(0, Math.min(1, (e.clientX - box.left) / box.width))
  const txns = axis.near(share)
  /** @param {Txn} txn */
  const line = (txn) =>
    h('p', null, h('span.dim.number', null, clock(txn.time)), ' ', headline(txn, { show: pathName }))
  patch(
    hint,
    txns.length ? txns.slice(-4).reverse().map(line) : h('p.number', null, clock(axis.time(share))),
    txns.length > 4 && h('p.dim', null, `and ${count(txns.length - 4, 'more change')}`),
  )
  hint.hidden = false
  hint.style.left = `${Math.max(8, Math.min(e.clientX - hint.offsetWidth / 2, innerWidth - hint.offsetWidth - 8))}px`
}

/** @param {Event} e */
function submit(e) {
  e.preventDefault()
  const when = parseWhen(typed.value)
  typed.setCustomValidity(when ? '' : 'Type a time such as 14:05, yesterday 14:05, 2026-12-23 14:05 or 10m.')
  if (!typed.reportValidity() || !when) return
  typed.value = ''
  travel(when)
}

const draw = soon(() => {
  const { at, path } = place
  bar.hidden = place.view === 'nodes' || feed.state === 'denied'
  document.documentElement.classList.toggle('past', Boolean(at))
  banner.hidden = !at
  forth.disabled = !at
  const txn = at && people.txns.findLast((t) => t.rev === at)
  patch(
    said,
    at > 0 && [
      h('b', null, moment() ? `As it was at ${clock(moment())}` : `As it was at rev ${at}`),
      txn && [', after ', headline(txn, { show: pathName })],
    ],
  )
  range.setAttribute('aria-valuetext', at ? said.textContent : 'now')
  if (sliding) return
  axis = new Axis(people.txns, now(), track.clientWidth - 2 * thumb)
  patch(
    drawing,
    axis.bars((t) => t.changes.some((change) => change.path === path || below(path, change.path))),
    axis.ticks(),
  )
  if (!at || moment()) range.valueAsNumber = at ? Math.min(axis.share(moment()) * steps, steps - 1) : steps
})

// readMoment finds the time of the selected rev. It leaves a rev that doesn't exist yet.
async function readMoment() {
  const { at } = place
  const error = await api.checkRev(at).catch(asFailure)
  if (error?.code === 'NO_REV' && at === place.at) {
    toast(error.message)
    return go({ at: 0 }, { replace: true })
  }
  const [change] = at ? await api.log({ glob: api.scope(), to: at, limit: 1, thinned: true }).catch(() => []) : []
  if (change && at === place.at) last = { ...change, at }
  draw()
}

export function startTime() {
  fill(bar, banner, back, track, forth, h('form', { onsubmit: submit }, typed))
  people.listeners.add(paced(250, draw))
  new ResizeObserver(draw).observe(track)
  on('status', () => !track.matches(':hover') && draw())
  on('state', draw)
  on('store', () => go({ at: 0 }, { replace: true })) // the revs of another store have other meanings
  onPlace((before) => {
    if (place.at !== before.at) readMoment()
    draw()
  })
  readMoment()
}

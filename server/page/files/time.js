// The bar at the bottom selects the rev at which the tree is shown.

import * as api from './api.js'
import { loud } from './changes.js'
import { fill, h, icon, late, name, paced, soon } from './dom.js'
import { feed, on } from './feed.js'
import { ago, clock } from './format.js'
import { go, onPlace, place } from './place.js'

const bar = document.querySelector('.time')
const range = h('input', {
  type: 'range',
  min: 0,
  max: 0,
  value: 0,
  'aria-label': 'Rev',
  oninput: () => move(Number(range.value)),
})
const marks = h('div.marks', { 'aria-hidden': 'true' })
const said = h('span.said', { role: 'status' })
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
const present = h('button.now', { title: 'n', onclick: () => go({ at: 0 }) }, 'Back to now')

// settle shows the tree when the slider has stopped moving.
const settle = late(90, (rev) => go({ at: rev >= feed.rev ? 0 : rev }, { replace: Boolean(place.at) }))

function move(rev) {
  draw(rev >= feed.rev ? 0 : rev)
  settle(rev)
}

// step goes to the previous or next change.
export async function step(direction) {
  try {
    let rev = place.at || feed.rev
    if (direction < 0) rev = await nextChange(rev + 1, direction) // the change that is shown
    rev = await nextChange(rev, direction)
    if (rev) go({ at: rev >= feed.rev ? 0 : rev }, { replace: Boolean(place.at) })
  } catch {
    // This is the end of the history, or the node can't be reached. Other parts of
    // the page show that error.
  }
}

// nextChange returns the rev of the next interesting change, or 0 if there is no
// earlier one. Each further request covers four times as many changes.
async function nextChange(rev, direction) {
  const back = direction < 0
  for (let most = 100; back ? rev > 1 : rev < feed.rev; most *= 4) {
    const changes = await api.log({
      glob: api.scope(),
      ...(back ? { to: rev - 1, limit: most } : { from: rev + 1, to: rev + most }),
    })
    const worth = changes.filter((change) => loud('/', change))
    if (worth.length) return worth.at(back ? -1 : 0).rev
    rev = back ? (changes[0]?.rev ?? 0) : rev + most
  }
  return back ? 0 : feed.rev
}

function draw(at = place.at) {
  bar.hidden = place.view === 'nodes' || !feed.rev
  document.documentElement.classList.toggle('past', Boolean(at))
  bar.classList.toggle('moved', Boolean(at))
  range.min = feed.oldest
  range.max = Math.max(feed.rev, feed.oldest)
  range.value = at || feed.rev
  present.hidden = !at
  forth.disabled = !at
  range.setAttribute('aria-valuetext', at ? `rev ${at}` : 'now')
  if (!at) fill(said, 'Now')
  else if (said.dataset.rev !== String(at)) fill(said, h('b', null, `rev ${at}`))
  said.dataset.rev = at
}

// tell shows the time of the selected rev, and the change that it made.
async function tell() {
  const { at } = place
  if (!at) return
  const [change] = await api.log({ glob: api.scope(), to: at, limit: 1 }).catch(() => [])
  if (!change || place.at !== at) return
  fill(
    said,
    h('b', null, `As it was at ${clock(change.time)}`),
    `, ${ago(change.time)} · rev ${at}`,
    change.rev === at && [` · ${change.del ? 'deleted' : 'set'} `, name(change.path)],
  )
}

// mark shows the changes of the selected file on the slider.
async function mark() {
  const { path, view } = place
  const changes = view === 'files' && path !== '/' ? await api.log({ glob: path, limit: 200 }).catch(() => []) : []
  if (place.path !== path) return
  const width = feed.rev - feed.oldest || 1
  fill(
    marks,
    changes.map((c) => {
      const line = h('i')
      line.style.left = `${((c.rev - feed.oldest) / width) * 100}%`
      return line
    }),
  )
}

// measure reads the start of the history, which moves with each write.
async function measure() {
  const { oldest } = await api.status().catch(() => feed)
  feed.oldest = oldest
  draw()
}

export function startTime() {
  fill(bar, back, h('div.track', null, marks, range), forth, said, present)
  on(
    'rev',
    soon(() => !place.at && draw()),
  )
  const again = paced(500, mark)
  on('change', (change) => change.path === place.path && again())
  on('reset', () => measure().then(again))
  on('store', () => go({ at: 0 }, { replace: true })) // the revs of another store have other meanings
  range.addEventListener('pointerdown', measure)
  range.addEventListener('focus', measure)
  onPlace((to, before) => {
    draw()
    if (to.at !== before.at) tell()
    if (to.path !== before.path || to.view !== before.view) mark()
  })
  draw()
  measure().then(mark)
  tell()
}

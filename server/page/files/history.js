// The versions of a file, and a comparison of any two.

import * as api from './api.js'
import { fill, h, name } from './dom.js'
import { diffView } from './diffview.js'
import { editText } from './editor.js'
import { clock, size, stamp } from './format.js'
import { place } from './place.js'

const most = 500

export function historyOf(path) {
  const element = h('div.history', null, h('p.dim', null, 'Reading …'))
  const state = { path, element, versions: [], from: null, to: null }
  const load = () =>
    versionsOf(path).then(
      (versions) => show(state, versions),
      (error) => fill(element, h('p.note.bad', null, error.message)),
    )
  load()
  return { element, apply: (change) => change.path === path && load() }
}

// versionsOf returns the changes of a file, starting with the newest. The last one
// may be older than the history: it is the version that the file had when the
// history began.
async function versionsOf(path) {
  const versions = (await api.log({ glob: path, to: place.at, limit: most })).reverse()
  const { oldest } = versions
  if (!oldest || versions.length === most || versions.at(-1)?.rev <= oldest) return versions
  const first = await api.read(path, { at: oldest }).catch(() => null)
  if (first && !versions.some((v) => v.rev === first.rev)) versions.push({ ...first, len: first.bytes.length })
  return versions
}

function show(state, versions) {
  const newest = state.versions[0]
  const follows = !state.to || state.to === newest // if the newest version was shown, continue to show the newest
  state.versions = versions
  const same = (version) => versions.find((v) => v.rev === version?.rev)
  state.to = follows ? versions[0] : (same(state.to) ?? versions[0])
  state.from = (!follows && same(state.from)) || before(state, state.to)
  if (!versions.length) return fill(state.element, h('p.empty', null, 'The history has no versions of this file.'))
  draw(state)
}

const before = (state, version) => state.versions[state.versions.indexOf(version) + 1] ?? null

function draw(state) {
  const { versions } = state
  const pick = (version) => (e) => {
    e.preventDefault()
    Object.assign(state, { to: version, from: before(state, version) })
    draw(state)
    state.element.querySelector('[aria-current]')?.focus()
  }
  const rows = versions.map((v) =>
    h(
      'a',
      { href: '', 'aria-current': v === state.to && 'true', onclick: pick(v) },
      h('time.when', { datetime: v.time, title: stamp(v.time) }, clock(v.time)),
      h('span.dim.number', null, `rev ${v.rev}`),
      h('span.why', null, v.del ? 'deleted by ' : 'by ', name(v.author), v.message && [' · ', name(v.message)]),
    ),
  )
  const compared = h('div.compared')
  const top = state.element.firstChild?.scrollTop ?? 0
  fill(state.element, h('nav.revs', { 'aria-label': 'Versions' }, rows), compared)
  state.element.firstChild.scrollTop = top
  compare(state, compared)
}

async function compare(state, element) {
  const { from, to, path } = state
  const choose = (side) => (e) => {
    state[side] = state.versions.find((v) => String(v.rev) === e.target.value) ?? null
    draw(state)
  }
  const options = (chosen) => [
    h('option', { value: '', selected: !chosen }, 'nothing'),
    state.versions.map((v) => h('option', { value: v.rev, selected: v === chosen }, `rev ${v.rev}, ${clock(v.time)}`)),
  ]
  const [a, b] = await Promise.all([valueOf(path, from), valueOf(path, to)]).catch((error) => [error])
  if (a instanceof Error) return fill(element, h('p.note.bad', null, a.message))
  const old = to && !to.del && to !== state.versions[0]
  fill(
    element,
    h(
      'div.choice',
      null,
      h('label', null, 'From ', h('select', { onchange: choose('from') }, options(from))),
      h('label', null, 'to ', h('select', { onchange: choose('to') }, options(to))),
      h('span.dim.number', null, to && !to.del && size(to.len)),
      old &&
        !place.at &&
        h('button', { onclick: () => editText(path, b, `as it was at rev ${to.rev}`) }, 'Restore this version'),
    ),
    diffView(a, b),
  )
}

const nothing = new Uint8Array()

const valueOf = async (path, version) =>
  !version || version.del ? nothing : (await api.read(path, { at: version.rev })).bytes

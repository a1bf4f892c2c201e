// The latest changes in a directory, starting with the newest. Consecutive changes
// of the same file share a line.

import * as api from './api.js'
import { fill, h, name, tail } from './dom.js'
import { below, clock, number, stamp } from './format.js'
import { List } from './list.js'
import { link, place } from './place.js'

const most = 2000 // lines
const enough = 100 // number of interesting changes to load at first

export function changesOf(dir) {
  const lines = [] // starts with the oldest; each line is its newest change, with first, times and fresh
  const line = (i) => lines[lines.length - 1 - i]
  let early = [] // changes that arrive before the history was read; null afterwards
  const box = h('div.changes', { tabindex: 0, 'aria-label': 'Changes, starting with the newest' })
  const said = h('p.note', { hidden: true })
  const list = new List(box, {
    size: () => lines.length,
    key: (i) => `${line(i).first} ${line(i).path}`,
    make: () => h('a.row'),
    draw: (i, row) => drawRow(row, line(i)),
  })

  function add(change, fresh) {
    if (!loud(dir, change)) return
    const last = lines.at(-1)
    const again =
      last?.path === change.path &&
      host(last.author) === host(change.author) &&
      last.del === change.del &&
      last.message === change.message
    if (again) lines.pop()
    lines.push({ ...change, fresh, first: again ? last.first : change.rev, times: again ? last.times + 1 : 1 })
    if (lines.length > most) lines.shift()
    said.hidden = true
    list.changed()
  }

  function tell(text) {
    said.hidden = false
    fill(said, text)
  }

  async function start() {
    let changes
    for (let limit = 500; limit < 10000; limit *= 4) {
      changes = await api.log({ glob: dir === '/' ? '/**' : `${dir}/**`, to: place.at, limit })
      if (changes.length < limit || changes.filter((change) => loud(dir, change)).length >= enough) break
    }
    for (const change of changes) add(change, false)
    for (const change of early) if (change.rev > (changes.at(-1)?.rev ?? 0)) add(change, true)
    early = null
    if (!lines.length) tell('The history has no changes here.')
  }
  start().catch((error) => tell(error.message))
  return {
    element: h('div.part', null, said, box),
    apply: (change) => (early ? early.push(change) : add(change, true)),
  }
}

// host returns an author without the port, which differs for each connection.
const host = (author) => author.replace(/:\d+$/, '')

// loud returns whether a change is interesting. Sessions and the status files of
// Redis agents are not, because they are rewritten every few seconds.
export const loud = (dir, { path }) => below(dir, path) && (chatter.test(dir) || !chatter.test(path))
const chatter = /^\/(session|redis\/[^/]+\/stat)(\/|$)/

function drawRow(row, change) {
  const id = `${change.rev} ${change.path}`
  if (row.dataset.id === id) return
  row.dataset.id = id
  row.className = `row${change.del ? ' del' : ''}${change.fresh ? ' fresh' : ''}`
  row.href = link({ path: change.path, tab: change.del ? 'history' : '' })
  const [time, date] = clock(change.time).split(' ').reverse()
  fill(
    row,
    h('time.when', { datetime: change.time, title: stamp(change.time) }, time, date && h('span.date', null, date)),
    tail(change.path, 'span.what'),
    h('span.rev', null, `rev ${change.rev}`),
    h(
      'span.why',
      null,
      change.del ? 'deleted by ' : 'by ',
      name(change.author),
      change.times > 1 && `, ${number(change.times)} times`,
      change.message && [' · ', name(change.message)],
    ),
  )
}

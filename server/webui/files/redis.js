// The view of Redis groups, with masters, replicas and recent failovers.

import { h, icon, name, prose } from './dom.js'
import { clock, count, roughlyAgo, span, took } from './format.js'
import { link } from './place.js'
import { Report } from './report.js'
import { cardList, heading, notes, view } from './view.js'

/** @import { Failover, Group, Row } from '../types/views.js' */

const grades = [
  ['.bad', 'no writes'],
  ['.past', 'needs attention'],
  ['.good', 'healthy'],
] // by health

export function redisView() {
  const report = new Report('redis')
  return view(report, () => {
    const part = report.data.groups
    const troubled = part?.rows.filter((group) => group.health < 2).length ?? 0
    const summary = troubled > 0 && `${count(troubled, 'needs', 'need')} attention`
    return [
      part?.total ? heading(count(part.total, 'Redis group'), summary) : heading('Redis groups'),
      notes(report, part),
      cardList(part, card, [
        'There is no Redis group',
        'An agent next to each Redis server makes sure that there is one master: ',
        'doozer redis agent',
      ]),
    ]
  })
}

/** @param {Group} group */
function card({ name: group, health, unchecked, lines, rows, failovers }) {
  const [mood, grade] = unchecked && health === 2 ? ['', 'not checked'] : grades[health]
  return h(
    'article.card',
    { 'data-key': group },
    h(
      'header',
      null,
      h('h2', null, h('a', { href: link({ path: `/redis/${group}` }) }, name(group))),
      h(`span.tag${mood}`, null, grade),
    ),
    lines.map((text, i) => h(i ? 'p.note.past' : health ? 'p.dim' : 'p.note.bad', null, prose(text))),
    h(
      'ol.places',
      null,
      rows?.map((row) => node(row, unchecked)),
    ),
    historyOf(failovers ?? []),
  )
}

/** @param {Row} row @param {boolean} [unchecked] */
function node({ node: id, addr, known, leads, role, lag_ms: lagMs = 0, link: state, notes }, unchecked) {
  const lag = lagMs > 1000 ? `, ${span(lagMs)} behind` : ''
  return h(
    `li${leads ? '.held' : ''}`,
    { 'data-key': id },
    h(
      `span.tag${unchecked ? '' : leads ? '.good' : !known || role === 'down' ? '.bad' : ''}`,
      null,
      leads && icon('crown'),
      role,
    ),
    h(
      'div',
      null,
      h('div', null, name(id, 'bdi.who'), h('span.dim', null, ' ', name(addr), lag, state && `, link ${state}`)),
      notes?.map((text) => h('div.why.wrong', null, prose(text))),
    ),
  )
}

/** @param {Failover} f */
export const failoverView = (f) => [
  name(f.from || 'none'),
  ' → ',
  name(f.to),
  h('span.dim', null, ` in ${took(f.ended - f.began)} · `, prose(f.why)),
  (f.lost || f.accepted_loss) && h('span.wrong', null, ' · for lost writes, see doozer redis history'),
]

/** @param {Failover[]} past */
function historyOf(past) {
  /** @param {Failover} f */
  const row = (f) =>
    h('li', { title: roughlyAgo(f.began) }, h('span.number.dim', null, clock(f.began)), ' ', failoverView(f))
  return past.length > 0 && h('div.past-list', null, h('h3', null, 'Last failovers'), h('ul', null, past.map(row)))
}

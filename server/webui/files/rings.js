// The view of rings, with the members of each. 'doozer ring' also shows their shares of the keys.

import { h, name, prose } from './dom.js'
import { ago, count } from './format.js'
import { link } from './place.js'
import { Report } from './report.js'
import { cardList, heading, notes, view } from './view.js'

/** @import { Member, Ring } from '../types/views.js' */

export function ringsView() {
  const report = new Report('rings')
  return view(report, () => {
    const part = report.data.rings
    return [
      heading(part?.total ? count(part.total, 'ring') : 'Rings'),
      notes(report, part),
      cardList(part, card, [
        'There is no ring',
        'A ring distributes keys over members, in the same way for all programs: ',
        'doozer ring NAME new',
      ]),
    ]
  })
}

/** @param {Ring} ring */
const card = ({ name: ring, rev, time, error, algo, copies = 1, members = [], size }) =>
  h(
    'article.card',
    { 'data-key': ring },
    h(
      'header',
      null,
      h('h2', null, h('a', { href: link({ path: `/ring/${ring}` }) }, name(ring))),
      error ? h('span.tag.bad', null, 'broken') : h('span.tag', null, algo),
      copies > 1 && h('span.tag', null, `${copies} copies`),
    ),
    h('p.dim.number', null, `epoch ${rev}, changed ${ago(time)}`),
    error ? h('p.note.bad', null, prose(error)) : !size && h('p.dim', null, 'It has no members.'),
    size > 0 && h('table', null, h('tbody', null, members.map(row))),
    size > members.length &&
      h(
        'p.dim',
        null,
        h('a', { href: link({ filter: ring, page: 0 }) }, `and ${count(size - members.length, 'more member')}`),
      ),
  )

/** @param {Member} member */
const row = ({ name: member, addr, state, weight }) =>
  h(
    'tr',
    { 'data-key': member },
    h('td', null, name(member)),
    h('td.mono', null, name(addr)),
    h('td', null, state !== 'up' && h(`span.tag.${state === 'down' ? 'bad' : 'past'}`, null, state)),
    h('td.dim.number', null, `weight ${weight}`),
  )

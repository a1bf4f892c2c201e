// The view of rings, with the nodes of each and their share of the keys.

import { objectOf } from './bytes.js'
import { Collection } from './collection.js'
import { h, name } from './dom.js'
import { ago, base, count, order } from './format.js'
import { link } from './place.js'
import { emptyView, heading, problems, view } from './view.js'

/** @import { Entry } from '../types/api.js' */
/** @import { Ring, RingNode } from '../types/records.js' */

const colours = 8

export function ringsView() {
  const files = new Collection('/ring/*')
  return view([files], () => {
    const rings = files.all()
    return [
      heading(rings.length ? count(rings.length, 'ring') : 'Rings'),
      problems(files),
      rings.length
        ? h('div.cards', null, rings.map(card))
        : !files.error &&
          emptyView(
            'There is no ring',
            'A ring distributes keys over members, in the same way for all programs: ',
            h('code', null, 'doozer ring NAME new'),
            '.',
          ),
    ]
  })
}

/** @param {Entry} file */
function card(file) {
  /** @type {Ring} */
  const ring = objectOf(file)
  const nodes = sharesOf(ring)
  const strip = h(
    'div.strip',
    { 'aria-hidden': 'true' },
    nodes
      .filter((n) => n.share)
      .map((n) => h(`i.colour${n.colour}`, { title: n.name, style: `flex-grow:${Number(n.share)}` })),
  )
  return h(
    'article.card',
    { 'data-key': file.path },
    h(
      'header',
      null,
      h('h2', null, h('a', { href: link({ path: file.path }) }, name(base(file.path)))),
      h('span.tag', null, String(ring.algo ?? 'hrw')),
      (ring.copies ?? 1) > 1 && h('span.tag', null, `${ring.copies} copies`),
    ),
    h('p.dim.number', null, `epoch ${file.rev}, changed ${ago(file.time)}`),
    nodes.length > 0 && strip,
    h(
      'table',
      null,
      h(
        'tbody',
        null,
        nodes.map((n) =>
          h(
            'tr',
            null,
            h('td', null, h(`i.swatch.colour${n.colour}`), name(n.name)),
            h('td.mono', null, name(n.addr)),
            h('td', null, n.state !== 'up' && h(`span.tag.${n.state === 'down' ? 'bad' : 'past'}`, null, n.state)),
            h('td.number', null, n.share ? `${(n.share * 100).toFixed(1)} %` : '–'),
          ),
        ),
      ),
    ),
    !nodes.length && h('p.dim', null, 'It has no members.'),
  )
}

// sharesOf returns the nodes with their shares of the keys. With slots, a share is
// the number of slots that a node owns. Otherwise, it is proportional to the
// weights of the nodes that are up or joining.
/** @param {Ring} ring */
function sharesOf(ring) {
  const nodes = Object.entries(ring.nodes ?? {})
    .filter(([, n]) => n)
    .sort(([a], [b]) => order(a, b))
  const slots = ring.algo === 'slots'
  const without = slots ? ['down'] : ['down', 'draining'] // other nodes have their keys
  /** @param {[string, RingNode]} node */
  const owns = ([id, n]) =>
    without.includes(n.state ?? 'up') ? 0 : slots ? slotsOf(ring.slots?.[id]) : (n.weight ?? 1)
  const total = nodes.reduce((sum, n) => sum + owns(n), 0)
  return nodes.map((n, i) => ({
    name: n[0],
    addr: String(n[1].addr ?? n[1].ref ?? ''),
    state: String(n[1].state ?? 'up'),
    colour: i % colours,
    share: total ? owns(n) / total : 0,
  }))
}

// slotsOf returns the number of slots in a text such as "0-4,9".
/** @param {string} [text] */
function slotsOf(text) {
  if (!text) return 0
  return String(text)
    .split(',')
    .reduce((sum, range) => {
      const [from, to = from] = range.split('-').map(Number)
      return sum + to - from + 1
    }, 0)
}

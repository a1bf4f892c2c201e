// The view of locks and elections: holders, leaders, and waiters in their order.

import { Collection } from './collection.js'
import { fill, h, icon, name, soon } from './dom.js'
import { ago, clock, count, order, stamp } from './format.js'
import { linesOf } from './lines.js'
import { emptyView, page } from './page.js'
import { link, place } from './place.js'

export function locksView() {
  const files = new Collection(
    ['/lock/**', '/session/*'],
    soon(() => draw()),
  )
  const view = page()
  setInterval(() => view.element.isConnected && !view.element.matches(':focus-within') && draw(), 2000)

  function draw() {
    const lines = linesOf(files.files).sort((a, b) => order(a.name, b.name))
    const waiting = lines.reduce((n, l) => n + l.waiting.length, 0)
    const led = lines.filter((l) => l.mode === 'election').length
    view.title(
      [lines.length > led && count(lines.length - led, 'lock'), led > 0 && count(led, 'election')]
        .filter(Boolean)
        .join(', ') || 'Locks and elections',
      lines.length ? (waiting ? `${count(waiting, 'waiter')}` : 'No waiters') : '',
    )
    view.fill(
      files.error,
      lines.length
        ? h('div.cards', null, lines.map(card))
        : !files.error &&
            emptyView('Nothing is locked', [
              'Programs acquire locks and elect leaders with ',
              h('code', null, 'client/lock'),
              ' or ',
              h('code', null, 'doozer lock NAME COMMAND'),
              '.',
            ]),
    )
  }
  return {
    element: view.element,
    show: () => files.load(),
    hide: () => {
      files.shown = false
    },
  }
}

function card(line) {
  const election = line.mode === 'election'
  const mode = line.limit > 1 ? `${line.mode} of ${line.limit}` : line.mode
  return h(
    'article.card',
    null,
    h(
      'header',
      null,
      icon(election ? 'crown' : 'locks'),
      h('h2', null, h('a', { href: link({ path: `/lock/${line.name}` }) }, name(line.name))),
      mode && h('span.tag', null, mode),
    ),
    election && line.leader?.value && h('p.value', null, name(String(line.leader.value))),
    h(
      'ol.places',
      null,
      line.holders.map((p) => row(p, held(line, p))),
      line.waiting.map((p, i) => row(p, `${i + 1}`)),
    ),
  )
}

// held returns a verb for a holder.
const held = ({ mode }, { shared }) =>
  mode === 'election' ? 'leads' : mode !== 'rw' ? 'holds' : shared ? 'reads' : 'writes'

const states = { ended: ['bad', 'gone'], silent: ['bad', 'silent'], kept: ['', 'kept'] }

function row(p, what) {
  const held = Number.isNaN(Number(what))
  const { who, host, pid, state } = p.owner
  const [colour, word] = (!place.at && states[state]) || []
  return h(
    `li${held ? '.held' : ''}`,
    null,
    h(`span.tag${held ? '.good' : ''}`, { title: held ? `token ${p.token}` : 'queue position' }, what),
    h(
      'div',
      null,
      h(
        'div',
        null,
        name(who || p.path.split('/').at(-1), 'bdi.who'),
        host && h('span.dim', null, ' on ', name(host)),
        pid && h('span.dim', null, `, pid ${pid}`),
        word && h(`span.tag${colour && `.${colour}`}`, null, word),
      ),
      p.why && h('div.why', null, name(p.why)),
    ),
    h(
      'time.dim.number',
      { datetime: p.since, title: `since ${stamp(p.since)}` },
      place.at ? clock(p.since) : ago(p.since),
    ),
  )
}

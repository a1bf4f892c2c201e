// The view of Redis groups, with masters, replicas and recent failovers.

import { Collection } from './collection.js'
import { h, icon, name, soon } from './dom.js'
import { clock, count, now, order, span } from './format.js'
import { ownerOf } from './lines.js'
import { emptyView, page } from './page.js'
import { link, place } from './place.js'

const failovers = 3

export function redisView() {
  const files = new Collection(
    ['/redis/**', '/session/*'],
    soon(() => draw()),
  )
  const view = page()

  function draw() {
    const groups = [
      ...new Set([...files.files.keys()].filter((p) => p.startsWith('/redis/')).map((p) => p.split('/')[2])),
    ].sort(order)
    const without = groups.filter((g) => !writable(files.json(`/redis/${g}/master`))).length
    view.title(
      groups.length ? count(groups.length, 'Redis group') : 'Redis groups',
      groups.length &&
        (without ? `${without} without a master` : groups.length > 1 ? 'Each has a master' : 'It has a master'),
    )
    view.fill(
      files.error,
      groups.length
        ? h(
            'div.cards',
            null,
            groups.map((g) => card(files, g)),
          )
        : !files.error &&
            emptyView('There is no Redis group', [
              'An agent next to each Redis server makes sure that there is one master: ',
              h('code', null, 'doozer redis agent'),
              '.',
            ]),
    )
  }
  setInterval(() => view.element.isConnected && draw(), 5000)
  return {
    element: view.element,
    show: () => files.load(),
    hide: () => {
      files.shown = false
    },
  }
}

const writable = (register) => register.state === 'running' || register.state === 'switching'

function card(files, group) {
  const register = files.json(`/redis/${group}/master`)
  const conf = files.json(`/redis/${group}/conf`)
  const epoch = files.files.get(`/redis/${group}/master`)?.rev
  const nodes = [...files.files.keys()].filter((p) => p.startsWith(`/redis/${group}/node/`)).sort(order)
  const state = register.state ?? 'no register'
  return h(
    'article.card',
    null,
    h(
      'header',
      null,
      h('h2', null, h('a', { href: link({ path: `/redis/${group}` }) }, name(group))),
      h(`span.tag.${state === 'running' ? 'good' : 'past'}`, null, String(state)),
      conf.paused && h('span.tag.past', { title: conf.pause_why }, 'paused'),
    ),
    h(
      'p.value',
      null,
      writable(register) ? name(String(register.addr)) : 'No master',
      ' ',
      epoch && h('span.dim.number', null, `epoch ${epoch}`),
    ),
    h(
      'ol.places',
      null,
      nodes.map((p) => node(files, group, p.split('/').at(-1), register)),
    ),
    historyOf(files, group),
  )
}

function node(files, group, id, register) {
  const about = files.json(`/redis/${group}/node/${id}`)
  const stat = files.json(`/redis/${group}/stat/${id}`)
  const master = register.node === id && writable(register)
  const agent = ownerOf(files.files.get(`/session/${about.session}`))
  const gone = !place.at && ['ended', 'silent'].includes(agent.state)
  const role = master ? 'master' : String(stat.role ?? 'unknown')
  const lag = role === 'replica' && stat.lag_ms > 1000 ? `, ${span(stat.lag_ms)} behind` : ''
  return h(
    `li${master ? '.held' : ''}`,
    null,
    h(`span.tag${master ? '.good' : role === 'down' || gone ? '.bad' : ''}`, null, master && icon('crown'), role),
    h(
      'div',
      null,
      h(
        'div',
        null,
        name(id, 'bdi.who'),
        h(
          'span.dim',
          null,
          ' ',
          name(String(about.addr ?? '')),
          lag,
          stat.link === 'down' && ', no link to its master',
        ),
      ),
      gone && h('div.why.wrong', null, 'Its agent sends no heartbeats'),
      [stat.note, stat.warning].filter(Boolean).map((text) => h('div.why', null, name(String(text)))),
    ),
  )
}

const took = (ms) => (ms < 1000 ? `${ms} ms` : `${(ms / 1000).toFixed(1)} s`)

function historyOf(files, group) {
  const past = [...files.files.keys()]
    .filter((p) => p.startsWith(`/redis/${group}/hist/`))
    .map((p) => files.json(p))
    .filter((f) => f.ended)
    .sort((a, b) => b.began - a.began)
    .slice(0, failovers)
  if (!past.length) return null
  return h(
    'div.past-list',
    null,
    h('h3', null, 'Last failovers'),
    h(
      'ul',
      null,
      past.map((f) =>
        h(
          'li',
          { title: `${span(now() - f.began)} ago` },
          h('span.number.dim', null, clock(f.began)),
          ' ',
          name(String(f.from || 'none')),
          ' → ',
          name(String(f.to)),
          h('span.dim', null, ` in ${took(f.ended - f.began)} · `, name(String(f.why))),
        ),
      ),
    ),
  )
}

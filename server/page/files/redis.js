// The view of Redis groups, with masters, replicas and recent failovers.

import { objectOf } from './bytes.js'
import { Collection } from './collection.js'
import { h, icon, name, prose } from './dom.js'
import { clock, count, roughlyAgo, span, took } from './format.js'
import { gone, ownerOf } from './lines.js'
import { isLive } from './livestate.js'
import { link } from './place.js'
import { emptyView, heading, problems, view } from './view.js'

const failovers = 3

export function redisView() {
  const keep = (file) => isLive(file) || /^\/redis\/[^/]+\/conf$/.test(file.path)
  const files = new Collection('/redis/**', { keep })
  const sessions = new Collection('/session/*')
  return view([files, sessions], () => {
    const groups = files.groups().map(([group]) => group)
    const without = groups.filter((group) => !writable(files.json(`/redis/${group}/master`))).length
    const masters = without
      ? `${without} without a master`
      : groups.length > 1
        ? 'Each has a master'
        : 'It has a master'
    return [
      groups.length ? heading(count(groups.length, 'Redis group'), masters) : heading('Redis groups'),
      problems(files, sessions),
      groups.length
        ? h(
            'div.cards',
            null,
            groups.map((group) => card({ files, sessions }, group)),
          )
        : !files.error &&
          emptyView(
            'There is no Redis group',
            'An agent next to each Redis server makes sure that there is one master: ',
            h('code', null, 'doozer redis agent'),
            '.',
          ),
    ]
  })
}

export const writable = (register) => register.state === 'running' || register.state === 'switching'

function card({ files, sessions }, group) {
  const register = files.json(`/redis/${group}/master`)
  const conf = files.json(`/redis/${group}/conf`)
  const epoch = files.files.get(`/redis/${group}/master`)?.rev
  const nodes = files
    .all()
    .map((file) => file.path)
    .filter((p) => p.startsWith(`/redis/${group}/node/`))
  const state = register.state ?? 'no register'
  return h(
    'article.card',
    { 'data-key': group },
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
      nodes.map((p) => node({ files, sessions }, group, p.split('/').at(-1), register)),
    ),
    historyOf(files, group),
  )
}

function node({ files, sessions }, group, id, register) {
  const about = files.json(`/redis/${group}/node/${id}`)
  const stat = files.json(`/redis/${group}/stat/${id}`)
  const master = register.node === id && writable(register)
  const silent = !sessions.error && gone(ownerOf(sessions.files.get(`/session/${about.session}`)))
  const role = master ? 'master' : String(stat.role ?? 'unknown')
  const lag = role === 'replica' && stat.lag_ms > 1000 ? `, ${span(stat.lag_ms)} behind` : ''
  return h(
    `li${master ? '.held' : ''}`,
    { 'data-key': id },
    h(`span.tag${master ? '.good' : role === 'down' || silent ? '.bad' : ''}`, null, master && icon('crown'), role),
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
      silent && h('div.why.wrong', null, 'Its agent sends no heartbeats'),
      [stat.note, stat.warning].filter(Boolean).map((text) => h('div.why', null, prose(text))),
    ),
  )
}

// failoversOf returns the completed failovers among some files, starting with the newest.
export const failoversOf = (files) =>
  files
    .filter((file) => file.path.split('/')[3] === 'hist')
    .map((file) => ({ ...objectOf(file), group: file.path.split('/')[2] }))
    .filter((f) => f.ended)
    .sort((a, b) => b.began - a.began)

export const failoverView = (f) => [
  name(f.from || 'none'),
  ' → ',
  name(f.to),
  h('span.dim', null, ` in ${took(f.ended - f.began)} · `, prose(f.why)),
]

function historyOf(files, group) {
  const past = failoversOf(files.all())
    .filter((f) => f.group === group)
    .slice(0, failovers)
  return (
    past.length > 0 &&
    h(
      'div.past-list',
      null,
      h('h3', null, 'Last failovers'),
      h(
        'ul',
        null,
        past.map((f) =>
          h('li', { title: roughlyAgo(f.began) }, h('span.number.dim', null, clock(f.began)), ' ', failoverView(f)),
        ),
      ),
    )
  )
}

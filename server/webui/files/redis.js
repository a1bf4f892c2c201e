// The view of Redis groups, with masters, replicas and recent failovers.

import { objectOf } from './bytes.js'
import { Collection } from './collection.js'
import { h, icon, name, prose } from './dom.js'
import { clock, count, roughlyAgo, span, took } from './format.js'
import { groupsOf, ofGroup, writable } from './groups.js'
import { link } from './place.js'
import { emptyView, heading, problems, view } from './view.js'

/** @import { Entry } from '../types/api.js' */
/** @import { RedisFailover } from '../types/records.js' */
/** @import { JudgedGroup, Server } from './groups.js' */

/** @typedef {RedisFailover & { group: string, began: number, ended: number }} Failover */

const failovers = 3

export function redisView() {
  const files = new Collection('/redis/**', { keep: ofGroup })
  const sessions = new Collection('/session/*')
  return view([files, sessions], () => {
    const groups = groupsOf(files, sessions)
    const troubled = groups.filter((group) => group.troubled).length
    const summary = troubled > 0 && `${count(troubled, 'needs', 'need')} attention`
    return [
      groups.length ? heading(count(groups.length, 'Redis group'), summary) : heading('Redis groups'),
      problems(files, sessions),
      groups.length
        ? h(
            'div.cards',
            null,
            groups.map((group) => card(files, group)),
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

/** @param {Collection} files @param {JudgedGroup} group */
function card(files, { name: group, register, conf, epoch, servers, master, outage, warnings }) {
  const state = register.state ?? 'no register'
  return h(
    'article.card',
    { 'data-key': group },
    h(
      'header',
      null,
      h('h2', null, h('a', { href: link({ path: `/redis/${group}` }) }, name(group))),
      h(`span.tag.${outage ? 'bad' : state === 'running' ? 'good' : 'past'}`, null, String(state)),
      conf?.paused && h('span.tag.past', { title: conf.pause_why }, 'paused'),
    ),
    h(
      'p.value',
      null,
      writable(register) ? name(String(register.addr)) : 'No master',
      ' ',
      epoch && h('span.dim.number', null, `epoch ${epoch}`),
    ),
    outage && h('p.note.bad', null, `It ${outage}.`),
    warnings.map((text) => h('p.note.past', null, text)),
    h(
      'ol.places',
      null,
      servers.map((server) => node(server, server === master)),
    ),
    historyOf(files, group),
  )
}

/** @param {Server} server @param {boolean} master */
function node({ id, addr, stat, silent, notes }, master) {
  const role = master ? 'master' : String(stat.role ?? 'unknown')
  const lag = role === 'replica' && stat.lag_ms && stat.lag_ms > 1000 ? `, ${span(stat.lag_ms)} behind` : ''
  return h(
    `li${master ? '.held' : ''}`,
    { 'data-key': id },
    h(
      `span.tag${stat.role === 'down' || silent ? '.bad' : master ? '.good' : ''}`,
      null,
      master && icon('crown'),
      role,
    ),
    h(
      'div',
      null,
      h('div', null, name(id, 'bdi.who'), h('span.dim', null, ' ', name(String(addr ?? '')), lag)),
      notes.map((text) => h('div.why.wrong', null, prose(text))),
    ),
  )
}

// failoversOf returns the completed failovers among some files, starting with the newest.
/** @param {Entry[]} files @returns {Failover[]} */
export const failoversOf = (files) =>
  files
    .filter((file) => file.path.split('/')[3] === 'hist')
    .map((file) => ({ began: 0, ended: 0, ...objectOf(file), group: file.path.split('/')[2] }))
    .filter((f) => f.ended)
    .sort((a, b) => b.began - a.began)

/** @param {Failover} f */
export const failoverView = (f) => [
  name(f.from || 'none'),
  ' → ',
  name(f.to),
  h('span.dim', null, ` in ${took(f.ended - f.began)} · `, prose(f.why)),
  (f.lost || f.accepted_loss) && h('span.wrong', null, ' · for lost writes, see doozer redis history'),
]

/** @param {Collection} files @param {string} group */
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

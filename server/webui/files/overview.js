// The overview answers two questions: is all well, and who changed what?

import * as api from './api.js'
import { lockProblems, nodeProblems, queueProblems, redisProblems, runProblems } from './attention.js'
import { cardsOf } from './changes.js'
import { Collection } from './collection.js'
import { h, icon, name } from './dom.js'
import { feed } from './feed.js'
import { clock, count, now, roughlyAgo, span, word } from './format.js'
import { groupsOf, ofGroup } from './groups.js'
import { people } from './journal.js'
import { linesOf } from './lines.js'
import { isLive } from './livestate.js'
import { ownerView } from './locks.js'
import { lagOf, membersOf } from './members.js'
import { presence } from './nodes.js'
import { link, place } from './place.js'
import { failoversOf, failoverView } from './redis.js'
import { verdictOf } from './verdict.js'
import { command, view } from './view.js'

/** @import { Child } from '../types/elements.js' */
/** @import { Problem } from './attention.js' */
/** @import { Line } from './lines.js' */
/** @import { Member } from './members.js' */

const most = { changes: 8, problems: 8, locks: 5 }

const past = {
  mood: 'past',
  sign: 'clock',
  title: 'The store in the past',
  note: 'Files, locks and changes are shown as they were.',
}

export function overview() {
  /** @param {string} glob */
  const optional = (glob, values = true) => new Collection(glob, { values, optional: true, keep: isLive })
  const files = {
    locks: optional('/lock/**'),
    sessions: optional('/session/*'),
    redis: new Collection('/redis/**', { optional: true, keep: ofGroup }),
    runs: optional('/once/*'),
    buried: optional('/queue/*/buried/*', false),
  }
  const result = view(
    Object.values(files),
    (redraw) => feed.state !== 'denied' && content(files, redraw),
    'section.cluster.overview',
  )
  people.listeners.add(result.draw)
  return result
}

/** @param {Record<'locks' | 'sessions' | 'redis' | 'runs' | 'buried', Collection>} files @param {() => void} redraw */
function content(files, redraw) {
  const all = Object.values(files)
  const ready = all.every((c) => c.ready) && (feed.status || feed.statusError)
  const lines = ready ? linesOf(files.locks, files.sessions) : []
  const problems = place.at
    ? []
    : [
        nodeProblems(),
        ready
          ? [
              files.redis.error || files.redis.cut ? [] : redisProblems(groupsOf(files.redis, files.sessions)),
              lockProblems(lines),
              runProblems(files.runs),
              queueProblems(files.buried),
            ]
          : [],
      ].flat(2)
  const members = feed.status && !feed.statusError && !place.at && membersOf(feed.status)
  return [
    verdict(place.at ? past : verdictOf(problems, all), members),
    problems.length > 0 &&
      h(
        'div.problems',
        null,
        problems.slice(0, most.problems).map(problem),
        problems.length > most.problems &&
          h('p.dim', null, `and ${count(problems.length - most.problems, 'more problem')}`),
      ),
    h(
      'div.columns',
      null,
      changes(redraw),
      h('div.state', null, members && nodes(members), ready && [waits(lines), failover(files.redis)]),
    ),
  ]
}

/** @param {ReturnType<typeof verdictOf>} verdict @param {Member[] | false | null} members */
function verdict({ mood, sign, title, note }, members) {
  const text = [members && `${presence(members)}. `, note]
  return h(
    'header.verdict',
    null,
    h(`span.sign${mood && `.${mood}`}`, null, icon(sign)),
    h('div', null, h('h1', null, h('span', { role: 'status' }, title)), h('p.dim', null, text)),
  )
}

/** @param {Problem} problem */
const problem = ({ key, severe, title, text, more, action }) =>
  h(
    `article.problem${severe ? '.severe' : ''}`,
    { 'data-key': key },
    h('div', null, h('h2', null, title), h('p', null, text), more),
    action,
  )

/** @param {string} title @param {string} target @param {string} label @param {...Child} children */
const group = (title, target, label, ...children) =>
  h(
    'section.group',
    { 'data-key': title },
    h('header', null, h('h2', null, title), h('a', { href: link({ view: target }) }, label)),
    children,
  )

/** @param {() => void} redraw */
function changes(redraw) {
  const { cards } = cardsOf(people, most.changes, redraw)
  if (!cards.length && people.complete && !place.at && !people.txns.length && people.oldest <= 1) return firstSteps()
  const none = people.error
    ? h('p.note.bad', null, people.error.message)
    : h('p.none.dim', null, people.complete ? 'The history has no changes by people.' : 'Reading …')
  return group('Latest changes', 'changes', 'All changes', cards.length ? h('div.changes.list', null, cards) : none)
}

// firstSteps returns three commands for an empty store.
function firstSteps() {
  const dir = api.root() === '/' ? '/app' : api.root()
  /** @param {string} text @param {string} line */
  const step = (text, line) => h('li', null, h('p', null, text), command(line))
  return h(
    'section.group.start',
    null,
    h('header', null, h('h2', null, 'Nobody has written a file yet')),
    h(
      'ol.list',
      null,
      step(
        'Write a file. It appears here at once.',
        `doozer set ${word(`${dir}/config`)} 'workers: 12' -m 'first file'`,
      ),
      step(
        'Change it. You see the difference, and can undo it.',
        `doozer set ${word(`${dir}/config`)} 'workers: 20' -m 'more workers'`,
      ),
      step('Hold a lock for a minute, and find it under Locks.', 'doozer lock nightly -- sleep 60'),
    ),
  )
}

/** @param {Member[]} members */
const nodes = (members) =>
  group(
    'Nodes',
    'nodes',
    'Details',
    h(
      'ul.list',
      null,
      members.map((m) =>
        h(
          'li.node',
          { 'data-key': m.id },
          h(`span.dot${m.wrong ? '.bad' : ''}`),
          name(m.name, 'bdi.who'),
          h('span.dim', null, !m.down && m.role),
          h(
            `span.lag${m.wrong ? '.wrong' : ''}`,
            null,
            m.down ? 'down' : m.wrong ? 'trouble' : m.role !== 'leader' && lagOf(m),
          ),
        ),
      ),
    ),
  )

// waits lists the locks that programs wait for. Candidates of an election and idle
// workers of a queue wait by design.
/** @param {Line[]} lines */
function waits(lines) {
  const waited = lines.filter(
    (line) => line.waiting.length && line.mode !== 'election' && !/^(queue|once)\//.test(line.name),
  )
  /** @param {Line} line */
  const row = ({ name: lock, holders, waiting }) =>
    h(
      'li',
      { 'data-key': lock },
      h(
        'p',
        null,
        name(lock, 'bdi.who'),
        h(
          'span.tag.past',
          null,
          `${waiting.length} waiting`,
          !place.at && ` for ${span(now() - Date.parse(waiting[0].since))}`,
        ),
      ),
      holders[0] && h('p.dim', null, 'held by ', ownerView(holders[0])),
    )
  return (
    waited.length > 0 &&
    group('Locks with waiters', 'locks', 'All locks', h('ul.list', null, waited.slice(0, most.locks).map(row)))
  )
}

/** @param {Collection} files */
function failover(files) {
  const [last] = failoversOf(files.all())
  return (
    last &&
    group(
      'Last Redis failover',
      'redis',
      'All groups',
      h(
        'ul.list',
        null,
        h(
          'li',
          null,
          h(
            'p',
            null,
            name(last.group, 'bdi.who'),
            h('span.dim', null, place.at ? clock(last.began) : roughlyAgo(last.began)),
          ),
          h('div', null, failoverView(last)),
        ),
      ),
    )
  )
}

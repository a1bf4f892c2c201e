// The view of locks and elections: holders, leaders, and waiters in their order.

import * as api from './api.js'
import { Collection } from './collection.js'
import { ask } from './dialogs.js'
import { h, icon, name, prose } from './dom.js'
import { clock, count, now, span, stamp } from './format.js'
import { gone, linesOf } from './lines.js'
import { link, place } from './place.js'
import { mayWrite } from './rights.js'
import { toast } from './toast.js'
import { emptyView, heading, problems, view } from './view.js'

/** @import { Line, Position } from './lines.js' */

export function locksView() {
  const files = new Collection('/lock/**')
  const sessions = new Collection('/session/*')
  return view([files, sessions], () => {
    const lines = linesOf(files, sessions)
    const waiting = lines.reduce((n, l) => n + l.waiting.length, 0)
    const led = lines.filter((l) => l.mode === 'election').length
    const title = [lines.length > led && count(lines.length - led, 'lock'), led > 0 && count(led, 'election')]
      .filter(Boolean)
      .join(', ')
    return [
      title ? heading(title, waiting ? count(waiting, 'waiter') : 'No waiters') : heading('Locks and elections'),
      problems(files, sessions),
      lines.length
        ? h('div.cards', null, lines.map(card))
        : !files.error &&
          emptyView(
            'Nothing is locked',
            'Programs acquire locks and elect leaders with ',
            h('code', null, 'client/lock'),
            ' or ',
            h('code', null, 'doozer lock NAME -- COMMAND'),
            '.',
          ),
    ]
  })
}

/** @param {Line} line */
function card(line) {
  const election = line.mode === 'election'
  const mode = line.limit > 1 ? `${line.mode} of ${line.limit}` : line.mode
  return h(
    'article.card',
    { 'data-key': line.name },
    h(
      'header',
      null,
      icon(election ? 'crown' : 'locks'),
      h('h2', null, h('a', { href: link({ path: `/lock/${line.name}` }) }, name(line.name))),
      mode && h('span.tag', null, mode),
    ),
    election && line.leader?.value && h('p.value', null, prose(line.leader.value)),
    h(
      'ol.places',
      null,
      line.holders.map((p) => row(line, p)),
      line.waiting.map((p) => row(line, p)),
    ),
  )
}

// verb describes a holder.
/** @param {Line} line @param {Position} position */
const verb = ({ mode }, { shared }) =>
  mode === 'election' ? 'leads' : mode !== 'rw' ? 'holds' : shared ? 'reads' : 'writes'

/** @param {Position} position */
export const ownerView = ({ owner }) => [
  name(owner.who || 'a program', 'bdi.who'),
  owner.host && [' on ', name(owner.host)],
]

// absence describes why a holder may never release its lock. It returns '' for a live holder.
/** @param {Position} position */
export function absence({ owner }) {
  if (gone(owner))
    return owner.beat ? `Its last heartbeat was ${span(now() - Date.parse(owner.beat))} ago.` : 'Its session has ended.'
  return owner.state === 'kept' && !place.at ? 'It was acquired with --keep, so it never expires.' : ''
}

/** @param {Line} line @param {Position} p */
function row(line, p) {
  const held = line.holders.includes(p)
  const absent = absence(p)
  return h(
    `li${held ? '.held' : ''}`,
    { 'data-key': p.path },
    h(
      `span.tag${held ? '.good' : ''}`,
      { title: held ? `token ${p.token}` : 'queue position' },
      held ? verb(line, p) : line.waiting.indexOf(p) + 1,
    ),
    h(
      'div',
      null,
      h('div', null, ownerView(p), p.owner.pid && h('span.dim', null, `, pid ${p.owner.pid}`)),
      p.why && prose(p.why, 'div.why'),
      absent && h(`div.why${gone(p.owner) ? '.wrong' : ''}`, null, absent),
      absent && held && releaseButton(line, p),
    ),
    h(
      'time.dim.number',
      { datetime: p.since, title: `since ${stamp(p.since)}` },
      place.at ? clock(p.since) : `for ${span(now() - Date.parse(p.since))}`,
    ),
  )
}

/** @param {Line} line @param {Position} holder */
export const releaseButton = (line, holder) =>
  mayWrite(holder.path) &&
  (!holder.ownsSession || mayWrite(holder.session)) &&
  h('button.small', { onclick: () => askRelease(line, holder) }, 'Release the lock')

// askRelease deletes a holder's entry and its own session. The write fails if the session
// has sent another heartbeat since the user saw it.
/** @param {Line} line @param {Position} holder */
function askRelease(line, holder) {
  const entry = { path: holder.path, rev: holder.token }
  const session = { path: holder.session, rev: holder.owner.rev }
  ask({
    title: ['Release ', name(line.name), '?'],
    body: [
      h('p', null, 'The holder is ', ownerView(holder), '. ', absence(holder)),
      h(
        'p.dim',
        null,
        gone(holder.owner) && holder.ownsSession
          ? 'This ends its session, so it loses its other locks too. '
          : 'Make sure that its work has ended. ',
        line.waiting.length
          ? ['Next in the queue is ', ownerView(line.waiting[0]), '.']
          : 'Nobody is waiting for the lock.',
      ),
    ],
    action: 'Release',
    kind: '.danger',
    submit: async () => {
      await api
        .txn(holder.ownsSession ? [entry, session] : [entry], 'released by hand', [entry, session])
        .catch((error) => {
          throw error.code === 'REV_MISMATCH'
            ? new Error('Nothing was changed: the holder is back, or no longer has the lock.')
            : error
        })
      toast([name(line.name), ' is released.'])
    },
  })
}

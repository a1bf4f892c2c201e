// The problems that need a person. One is severe if the cluster itself is affected.

import { h, name, prose } from './dom.js'
import { feed } from './feed.js'
import { base, count, number, word } from './format.js'
import { gone } from './lines.js'
import { absence, ownerView, releaseButton } from './locks.js'
import { margin, membersOf, remedy } from './members.js'
import { link } from './place.js'
import { kick, runOf } from './services.js'
import { masked } from './summary.js'
import { command } from './view.js'

/** @import { Child } from '../types/elements.js' */
/** @import { Collection } from './collection.js' */
/** @import { JudgedGroup } from './groups.js' */
/** @import { Line } from './lines.js' */

/**
 * @typedef {{ key: string | number, severe?: boolean, title: Child, text: Child, more?: Child,
 *   action?: Child }} Problem
 */

const farBehind = 10000 // log entries

/** @param {string} view @param {string} label */
const show = (view, label) => h('a.button.small', { href: link({ view }) }, label)

/** @returns {Problem[]} */
export function nodeProblems() {
  const own = feed.status
  if (feed.statusError) {
    const denied = feed.statusError.code === 'DENIED'
    return denied
      ? []
      : [
          {
            key: 'page',
            severe: true,
            title: 'This page has lost its node',
            text: [feed.statusError.message, ' What you see may be outdated. Open the page of another node.'],
          },
        ]
  }
  if (!own) return []
  const members = membersOf(own)
  /** @param {{ name: string }} m @param {string} what */
  const node = (m, what) => ['Node ', name(m.name), what]
  return [
    !own.leader && {
      key: 'leader',
      severe: true,
      title: 'This node knows no leader',
      text: 'It accepts no writes until it reaches a majority of the nodes.',
    },
    ...members.map((m) => {
      if (m.down)
        return {
          key: m.id,
          severe: true,
          title: node(m, ' is down'),
          text: [m.down, ' ', own.leader > 0 && margin(members)],
          more: remedy(m, own),
        }
      if (m.wrong && own.leader)
        return { key: m.id, severe: true, title: node(m, ' has a problem'), text: prose(m.wrong) }
      return (
        m.behind !== null &&
        m.behind > farBehind && {
          key: m.id,
          title: node(m, ' is lagging'),
          text: `It is ${number(m.behind)} log entries behind the leader. Check its disk and its network.`,
        }
      )
    }),
    own.warning && { key: 'warning', title: node(own, ' warns'), text: prose(own.warning) },
  ].filter((problem) => !!problem)
}

// lockProblems returns the locks whose holders are gone, and kept locks with waiters.
/** @param {Line[]} lines @returns {Problem[]} */
export const lockProblems = (lines) =>
  lines.flatMap((line) =>
    line.holders
      .filter((p) => gone(p.owner) || (absence(p) && line.waiting.length))
      .map((p) => ({
        key: p.path,
        title: gone(p.owner)
          ? ['The holder of the lock ', name(line.name), ' is gone']
          : ['The lock ', name(line.name), ' blocks ', count(line.waiting.length, 'program')],
        text: ['It is held by ', ownerView(p), '. ', absence(p)],
        action: releaseButton(line, p),
      })),
  )

/** @param {JudgedGroup[]} groups @returns {Problem[]} */
export const redisProblems = (groups) =>
  groups
    .filter((group) => group.troubled)
    .map(({ name: group, outage, warnings, servers }) => ({
      key: `/redis/${group}`,
      severe: Boolean(outage),
      title: ['The Redis group ', name(group), ` ${outage || 'needs attention'}`],
      text: warnings.join(' '),
      more: servers.map(({ id, notes }) => notes.length > 0 && h('p', null, name(id), ': ', prose(notes.join('; ')))),
      action: show('redis', 'Show the group'),
    }))

/** @param {Collection} runs @returns {Problem[]} */
export const runProblems = (runs) =>
  runs
    .all()
    .filter((file) => runOf(file).error)
    .map((file) => ({
      key: file.path,
      title: ['The cron job ', name(base(file.path)), ' failed'],
      text: [masked(file.path, runOf(file).error), '. To run it again:'],
      more: command(`doozer once --now ${word(base(file.path))}`),
      action: show('services', 'Show its output'),
    }))

/** @param {Collection} buried @returns {Problem[]} */
export const queueProblems = (buried) =>
  buried.groups().map(([queue, jobs]) => ({
    key: `/queue/${queue}`,
    title: ['The queue ', name(queue), ` has ${count(jobs.length, 'buried job')}`],
    text: 'Workers gave up. To try again:',
    more: command(kick(queue, jobs.length)),
    action: show('services', 'Show why'),
  }))

// The nodes of the cluster, as the status of this node describes them.

import { h, name } from './dom.js'
import { count, span, word } from './format.js'
import { command } from './view.js'

/** @import { RawMember, Status } from '../types/api.js' */

/** @typedef {RawMember & { self: boolean, down: string, role: string, wrong: string, behind: number | null }} Member */

const silentFrom = 2000 // milliseconds; the leader sends several heartbeats a second

// membersOf returns the members with their role and state. down describes why a node can't
// be reached, and wrong names any problem. behind is the number of missing log
// entries, or null if it is unknown.
/** @param {Status} own @returns {Member[]} */
export function membersOf(own) {
  const last = own.members.find((m) => m.id === own.leader)?.match
  return own.members.map((m) => {
    const self = m.id === own.id
    const unlinked = self || m.connected ? '' : `${own.name} has no connection to it.`
    const silent = m.silent_ms > silentFrom ? `It has not responded to the leader for ${span(m.silent_ms)}.` : ''
    const down = silent || (m.match ? '' : unlinked) // the leader may still reach it
    return {
      ...m,
      self,
      down,
      role: m.id === own.leader ? 'leader' : m.voter ? 'follower' : 'standby',
      wrong: down || m.trouble || unlinked || (self && own.not_ready) || '',
      behind: last && m.match ? Math.max(0, last - m.match) : null,
    }
  })
}

// lagOf describes how far a node is behind the leader.
/** @param {Member} m */
export const lagOf = (m) =>
  m.behind === null ? 'lag unknown' : m.behind ? `${count(m.behind, 'entry', 'entries')} behind` : 'up to date'

// margin warns of the loss of another voter. It never says that one can be spared, because a
// node that responds may still be unable to store writes.
/** @param {Member[]} members */
export function margin(members) {
  const voters = members.filter((m) => m.voter)
  const spare = voters.filter((m) => !m.down).length - Math.floor(voters.length / 2) - 1
  if (spare < 0) return 'This node reaches no majority.'
  return spare ? 'Before you stop another node, run doozer cluster ready.' : 'The cluster stops if another node fails.'
}

// remedy describes what to do about a node that is down.
/** @param {Member} m @param {Status} own */
export function remedy(m, own) {
  const host = m.addr.replace(/:\d+$/, '')
  const file = word(`${m.name}.node`)
  const others = membersOf(own)
    .filter((other) => !other.down)
    .map((other) => other.addr)
    .join()
  const secured = /^[^:]+$/.test(own.identity) // in an open cluster, a caller is known by its address
  const replace = secured
    ? [
        h('p', null, 'Create a key for a new machine. Run this in the directory with cluster.key:'),
        command(`rm ${file}; doozerd init --add ${word(`${m.name}=NEW_HOST`)}`),
        h('p', null, 'Then copy ', name(`${m.name}.node`), ' to the new machine, and start the node there:'),
        command(`doozerd --node ${file} --data-dir /var/lib/doozer`),
      ]
    : [
        h('p', null, 'Run this on a new machine:'),
        command(
          `doozerd --insecure --join ${word(others)} --name ${word(m.name)} --listen NEW_HOST:8046 --data-dir /var/lib/doozer`,
        ),
      ]
  return h(
    'ol.remedy',
    null,
    h('li', null, h('p', null, 'Start doozerd on ', name(host || m.name), ' again. It catches up by itself.')),
    own.leader > 0 &&
      h('li', null, h('details', null, h('summary', null, 'If the machine is lost, replace it'), replace)),
  )
}

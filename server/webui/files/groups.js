// The health of Redis groups, from the files that their agents write. client/failover/health.go
// has the same rules for an outage.

import { objectOf } from './bytes.js'
import { base, count } from './format.js'
import { gone, ownerOf } from './lines.js'
import { isLive } from './livestate.js'
import { must } from './narrow.js'

/** @import { Entry } from '../types/api.js' */
/** @import { RedisConf, RedisNode, RedisRegister, RedisStat } from '../types/records.js' */
/** @import { Collection } from './collection.js' */

/**
 * @typedef {{ id: string, addr?: string, stat: RedisStat, joined: boolean, silent: boolean, notes: string[] }} Server
 */
/**
 * @typedef {{ register: RedisRegister, epoch?: number, conf?: RedisConf, servers: Server[], master?: Server }} Group
 */
/** @typedef {ReturnType<typeof groupsOf>[number]} JudgedGroup */

/**
 * ofGroup reports whether a file belongs to a group. Users may have other files in /redis.
 * @param {Entry} file
 */
export const ofGroup = (file) =>
  isLive(file) || (/^\/redis\/[^/]+\/conf$/.test(file.path) && 'ttl_ms' in objectOf(file))

/** @param {RedisRegister} register */
export const writable = (register) => register.state === 'running' || register.state === 'switching'

/**
 * groupsOf returns the groups. outage completes the sentence "The group …" if it accepts no
 * writes. warnings has its other problems, except for the notes of its servers.
 * @param {Collection} files
 * @param {Collection} sessions
 */
export function groupsOf(files, sessions) {
  return files.groups().map(([name, own]) => {
    /** @param {string} path */
    const read = (path) => files.files.get(`/redis/${name}/${path}`)
    const ids = own.filter(({ path }) => /^\/redis\/[^/]+\/(node|stat)\//.test(path)).map(({ path }) => base(path))
    const all = [...new Set(ids)].map((id) => {
      /** @type {RedisNode} */
      const node = objectOf(read(`node/${id}`))
      /** @type {RedisStat} */
      const stat = objectOf(read(`stat/${id}`))
      const joined = Boolean(read(`node/${id}`))
      const { rev } = must(read(`node/${id}`) ?? read(`stat/${id}`))
      const silent = gone(ownerOf(sessions, node.session ?? stat.session, rev))
      return { id, addr: node.addr, stat, joined, silent, notes: notesOf(stat, silent) }
    })
    /** @type {RedisRegister} */
    const register = objectOf(read('master'))
    const servers = all.filter((s) => s.joined || !s.silent)
    const master = writable(register) ? servers.find((s) => s.id === register.node) : undefined
    /** @type {RedisConf | undefined} */
    const conf = read('conf') && objectOf(read('conf'))
    const group = { name, register, epoch: read('master')?.rev, conf, servers, master }
    const outage = outageOf(group)
    const warnings = warningsOf(group)
    const troubled = outage !== '' || warnings.length > 0 || servers.some((s) => s.notes.length)
    return { ...group, outage, warnings, troubled }
  })
}

/** @param {Group} group */
function outageOf({ register, epoch, servers, master }) {
  if (!master) return 'has no master'
  if (master.silent) return 'has lost the agent of its master'
  if (register.state !== 'running') return ''
  if ((master.stat.epoch ?? 0) >= must(epoch) && master.stat.gate === 'closed')
    return 'has a master that rejects writes'
  const others = servers.filter((s) => s !== master && s.joined && !s.silent)
  const missed = others.length > 0 && others.every((s) => s.stat.no_master && s.stat.epoch === epoch)
  return missed && !master.stat.slow ? 'can’t reach its master' : ''
}

/** @param {Group} group */
function warningsOf({ conf, servers, master }) {
  const missing = (conf?.nodes ?? 0) - servers.filter((s) => s.joined).length
  return [
    !conf && 'Its settings were deleted.',
    conf?.paused && 'Failover is paused.',
    (conf?.sync ?? 0) > 0 && master?.stat.outside && 'A replica outside the group counts for WAIT.',
    missing > 0 && `It lacks ${count(missing, 'server')}.`,
  ].flatMap((warning) => warning || [])
}

/**
 * notesOf returns the problems of a server.
 * @param {RedisStat} stat
 * @param {boolean} silent
 * @returns {string[]}
 */
function notesOf(stat, silent) {
  const unlinked = stat.role === 'replica' && stat.link !== 'up'
  return [
    silent && 'its agent sends no heartbeats',
    stat.note || (stat.role === 'down' && 'its Redis is down'),
    stat.link_why || (unlinked && 'its link to the master is not up'),
    stat.warning,
  ].flatMap((note) => note || [])
}

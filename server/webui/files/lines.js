// Locks and elections are queues, in which each position belongs to a session. This
// module reads their files in the same way as client/session/line.

import { objectOf } from './bytes.js'
import { current } from './feed.js'
import { base, now, order } from './format.js'
import { must } from './narrow.js'
import { place } from './place.js'

/** @import { Entry } from '../types/api.js' */
/** @import { Session } from '../types/records.js' */
/** @import { Collection } from './collection.js' */

/** @typedef {{ state: string, rev?: number, who?: string, host?: string, pid?: number, beat?: string }} Owner */
/** @typedef {ReturnType<typeof placeOf>} Position */
/**
 * @typedef {{ name: string, mode: string, limit: number, leader: { value?: string } | null, places: Position[] }} Queue
 */
/** @typedef {Queue & { holders: Position[], waiting: Position[] }} Line */

const clockError = 2000 // milliseconds by which the page's clock may differ from the leader's

// linesOf returns {name, mode, limit, leader, holders, waiting} for each queue.
// files and sessions are maps by path.
/** @param {Map<string, Entry>} files @param {Map<string, Entry>} sessions */
export function linesOf(files, sessions) {
  /** @type {Map<string, Queue>} */
  const lines = new Map()
  /** @param {string} name */
  const of = (name) =>
    lines.get(name) ?? must(lines.set(name, { name, mode: '', limit: 1, leader: null, places: [] }).get(name))
  for (const [path, file] of files) {
    const { name, part } = partOf(path)
    if (part === 'e') of(name).places.push(placeOf(file, sessions))
    else if (part === 'conf') Object.assign(of(name), pick(objectOf(file)))
    else if (part === 'val') of(name).leader = objectOf(file)
  }
  return [...lines.values()]
    .filter((l) => l.places.length)
    .map(settle)
    .sort((a, b) => order(a.name, b.name))
}

/** @param {{ mode?: unknown, limit?: unknown }} conf */
const pick = ({ mode = '', limit = 1 }) => ({ mode: String(mode), limit: Number(limit) || 1 })

// partOf returns the queue to which a file below /lock belongs. Only the first part
// of a queue's name may be e, conf or val.
/** @param {string} path @returns {{ name: string, part: string } | { name?: undefined, part?: undefined }} */
function partOf(path) {
  const parts = path.split('/').slice(2)
  if (!path.startsWith('/lock/')) return {}
  for (let i = 1; i < parts.length; i++) {
    const name = parts.slice(0, i).join('/')
    const left = parts.length - i - 1
    if (parts[i] === 'e') return left === 1 ? { name, part: 'e' } : {}
    if (parts[i] === 'conf') return left === 0 ? { name, part: 'conf' } : {}
    if (parts[i] === 'val') return left === 0 ? { name, part: 'val' } : {}
  }
  return {}
}

/** @param {Entry} file @param {Map<string, Entry>} sessions */
function placeOf(file, sessions) {
  const name = base(file.path)
  const shared = name.endsWith('-r')
  const id = name.replace(/-r$/, '').replace(/-[^-]*$/, '')
  /** @type {{ why?: string }} */
  const { why } = objectOf(file)
  const session = sessions.get(`/session/${id}`)
  return {
    path: file.path,
    token: file.rev,
    since: file.time,
    shared,
    why,
    session: `/session/${id}`,
    owner: ownerOf(session),
    // The name of an entry doesn't prove that the session is its own.
    ownsSession: !!session && identityOf(session) === identityOf(file),
  }
}

// identityOf returns who wrote a file. It returns '' for a node and for a caller without a key, because
// one program then has several authors.
/** @param {Entry} file */
const identityOf = ({ author }) => (/^node |:\d+$/.test(author) ? '' : author)

// ownerOf describes a session. The session is silent if its last heartbeat is older
// than its TTL. Without a connection, the page can't know that.
/** @param {Entry} [file] @returns {Owner} */
export function ownerOf(file) {
  if (!file) return { state: 'ended' }
  if (!file.bytes) return { state: 'alive' } // it has just begun
  /** @type {Session} */
  const r = objectOf(file)
  const kept = !r.ttl_ms
  const silent = !kept && current() && now() - Date.parse(file.time) > Number(r.ttl_ms) + clockError
  return {
    rev: file.rev,
    who: r.who,
    host: r.host,
    pid: r.procs?.[0]?.pid,
    beat: file.time,
    state: kept ? 'kept' : silent ? 'silent' : 'alive',
  }
}

// gone reports whether the program of a session no longer runs.
/** @param {Owner} owner */
export const gone = (owner) => !place.at && (owner.state === 'ended' || owner.state === 'silent')

// hasEnded is like gone for the id of a session. It is false if the page could not read all sessions.
/** @param {Collection} sessions @param {string} [id] */
export const hasEnded = (sessions, id) =>
  !sessions.error && !sessions.cut && gone(ownerOf(sessions.files.get(`/session/${id}`)))

// settle separates holders from waiters. Holders are the first positions, as long
// as fewer than limit positions block them. Shared positions don't block each
// other.
/** @param {Queue} line @returns {Line} */
function settle(line) {
  line.places.sort((a, b) => a.token - b.token)
  /** @param {number} i */
  const ahead = (i) => line.places.slice(0, i).filter((p) => !line.places[i].shared || !p.shared).length
  let holding = line.places.findIndex((_, i) => ahead(i) >= line.limit)
  if (holding < 0) holding = line.places.length
  return { ...line, holders: line.places.slice(0, holding), waiting: line.places.slice(holding) }
}

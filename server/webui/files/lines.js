// Locks and elections are queues, in which each position belongs to a session. This
// module reads their files in the same way as client/session/line.

import { objectOf } from './bytes.js'
import { base, now, order } from './format.js'
import { must } from './narrow.js'
import { place } from './place.js'

/** @import { Entry } from '../types/api.js' */
/** @import { Session } from '../types/records.js' */
/** @import { Collection } from './collection.js' */

/** @typedef {{ state: string, rev?: number, who?: string, host?: string, pid?: number, beat?: string }} Owner */
/** @typedef {ReturnType<typeof placeOf>} Position */
/** @typedef {{ term?: number, value?: string }} Published */
/**
 * @typedef {{ name: string, mode: string, limit: number, leader: Published | null, places: Position[] }} Queue
 */
/** @typedef {Queue & { holders: Position[], waiting: Position[] }} Line */

const clockError = 2000 // milliseconds by which the page's clock may differ from the leader's

// linesOf returns {name, mode, limit, leader, holders, waiting} for each queue.
/** @param {Collection} files @param {Collection} sessions */
export function linesOf(files, sessions) {
  /** @type {Map<string, Queue>} */
  const lines = new Map()
  /** @param {string} name */
  const of = (name) =>
    lines.get(name) ?? must(lines.set(name, { name, mode: '', limit: 1, leader: null, places: [] }).get(name))
  for (const [path, file] of files.files) {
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

/** @param {Entry} file @param {Collection} sessions */
function placeOf(file, sessions) {
  const name = base(file.path)
  const shared = name.endsWith('-r')
  const id = name.replace(/-r$/, '').replace(/-[^-]*$/, '')
  /** @type {{ why?: string }} */
  const { why } = objectOf(file)
  const session = sessions.files.get(`/session/${id}`)
  return {
    path: file.path,
    token: file.rev,
    since: file.time,
    shared,
    why,
    session: `/session/${id}`,
    owner: ownerOf(sessions, id, file.rev),
    // The name of an entry doesn't prove that the session is its own.
    ownsSession: !!session && identityOf(session) === identityOf(file),
  }
}

// identityOf returns who wrote a file. It returns '' for a node and for a caller without a key, because
// one program then has several authors.
/** @param {Entry} file */
const identityOf = ({ author }) => (/^node |:\d+$/.test(author) ? '' : author)

// ownerOf describes the session that a file of the given rev names. It has expired if it is missing,
// and is silent if its last heartbeat is older than its TTL. A watch can lag, so only a full read
// proves either. If the last one is too old for that, ownerOf asks for another.
/** @param {Collection} sessions @param {string | undefined} id @param {number} rev @returns {Owner} */
export function ownerOf(sessions, id, rev) {
  const { listed, error, cut } = sessions
  const file = sessions.files.get(`/session/${id}`)
  if (error || (cut && !file)) return { state: 'unknown' }
  if (!file && rev <= listed.rev) return { state: 'ended' }
  /** @type {Session} */
  const r = objectOf(file)
  const expiry = file && r.ttl_ms ? Date.parse(file.time) + Number(r.ttl_ms) + clockError : Infinity
  const silent = listed.time > expiry
  if (!place.at && !silent && (!file || now() > expiry)) sessions.verify()
  if (!file?.bytes) return { state: 'unknown' } // it may just have begun
  return {
    rev: file.rev,
    who: r.who,
    host: r.host,
    pid: r.procs?.[0]?.pid,
    beat: file.time,
    state: !r.ttl_ms ? 'kept' : silent ? 'silent' : 'alive',
  }
}

// gone reports whether the program of a session no longer runs.
/** @param {Owner} owner */
export const gone = (owner) => !place.at && (owner.state === 'ended' || owner.state === 'silent')

// settle separates holders from waiters. Holders are the first positions, as long
// as fewer than limit positions block them. Shared positions don't block each
// other.
/** @param {Queue} line @returns {Line} */
function settle(line) {
  line.places.sort((a, b) => a.token - b.token)
  // What the holder of a lock publishes is a note, which replaces its reason.
  const noted = line.mode !== 'election' && line.places.find((p) => p.token === line.leader?.term)
  if (noted) noted.why = line.leader?.value || noted.why
  /** @param {number} i */
  const ahead = (i) => line.places.slice(0, i).filter((p) => !line.places[i].shared || !p.shared).length
  let holding = line.places.findIndex((_, i) => ahead(i) >= line.limit)
  if (holding < 0) holding = line.places.length
  return { ...line, holders: line.places.slice(0, holding), waiting: line.places.slice(holding) }
}

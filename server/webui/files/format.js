// Readable numbers, sizes, times and paths.

import { isGlob } from './glob.js'

let ahead = 0 // the node's clock minus this machine's clock, in milliseconds

// setClock reads the node's time from the Date header of a response, which is in
// whole seconds.
/** @param {string | null} date */
export function setClock(date) {
  const theirs = Date.parse(date ?? '')
  const off = theirs + 500 - Date.now()
  if (!Number.isNaN(theirs)) ahead = Math.abs(off) < 2000 ? 0 : off
}

export const now = () => Date.now() + ahead

const numbers = new Intl.NumberFormat('en')
/** @param {number} n */
export const number = (n) => numbers.format(n)

// count returns a text such as "1 file" or "2 files".
/** @param {number} n @param {string} one */
export const count = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`

/** @param {number} bytes */
export function size(bytes) {
  if (bytes < 1024) return count(bytes, 'byte')
  const i = Math.min(Math.floor(Math.log2(bytes) / 10), 4)
  const n = bytes / 2 ** (10 * i)
  return `${n < 10 ? n.toFixed(1) : Math.round(n)} ${['', 'KiB', 'MiB', 'GiB', 'TiB'][i]}`
}

// span formats a duration in its largest unit.
/** @param {number} ms */
export function span(ms) {
  const s = Math.floor(ms / 1000)
  if (s < 60) return `${Math.max(s, 0)} s`
  if (s < 3600) return `${Math.floor(s / 60)} min`
  if (s < 86400) return `${Math.floor(s / 3600)} h`
  return count(Math.floor(s / 86400), 'day')
}

/** @param {string | number} time */
export function ago(time) {
  const ms = now() - new Date(time).getTime()
  return ms < 1000 ? 'just now' : `${span(ms)} ago`
}

// roughlyAgo is like ago, but does not count seconds.
/** @param {string | number} time */
export const roughlyAgo = (time) => (now() - new Date(time).getTime() < 60000 ? 'just now' : ago(time))

/** @param {number} ms */
export const took = (ms) => (ms < 1000 ? `${ms} ms` : ms < 60000 ? `${(ms / 1000).toFixed(1)} s` : span(ms))

// who returns an author without the port, which differs for each connection.
/** @param {string} author */
export const who = (author) => author.replace(/:\d+$/, '') || 'doozer'

// word quotes text for a shell, if necessary.
/** @param {string} text */
export const word = (text) => (/^[\w/.:@=+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`)

/** @param {number} n */
const two = (n) => String(n).padStart(2, '0')

// clock formats the time of a change. It omits the date if that is today.
/** @param {string | number} time */
export function clock(time) {
  const t = new Date(time)
  const hours = `${two(t.getHours())}:${two(t.getMinutes())}:${two(t.getSeconds())}`
  return t.toDateString() === new Date(now()).toDateString() ? hours : `${date(t)} ${hours}`
}

/** @param {Date} t */
export const minute = (t) => `${two(t.getHours())}:${two(t.getMinutes())}`

/** @param {Date} t */
export const date = (t) => `${t.getFullYear()}-${two(t.getMonth() + 1)}-${two(t.getDate())}`

// stamp formats a time with all details, for tooltips.
/** @param {string | number} time */
export function stamp(time) {
  const t = new Date(time)
  return `${date(t)} ${two(t.getHours())}:${two(t.getMinutes())}:${two(t.getSeconds())}.${String(t.getMilliseconds()).padStart(3, '0')}`
}

/** @param {string} path */
export const parent = (path) => path.slice(0, path.lastIndexOf('/')) || '/'
/** @param {string} path */
export const base = (path) => path.slice(path.lastIndexOf('/') + 1)

// pathOfText returns the path or glob that a user has typed. As on the command line, /app/ and
// /app/** are the directory /app.
/** @param {string} text */
export function pathOfText(text) {
  const stem = text.replace(/\/(\*\*)?$/, '')
  const path = `/${stem.split('/').filter(Boolean).join('/')}`
  return isGlob(path) && stem !== text ? `${path}/**` : path
}

/** @param {string} dir @param {string} path */
export const below = (dir, path) => dir === '/' || path.startsWith(`${dir}/`)

// common returns the deepest directory that contains all paths.
/** @param {string[]} paths */
export const common = (paths) =>
  paths.reduce((dir, path) => {
    while (!below(dir, path)) dir = parent(dir)
    return dir
  }, parent(paths[0]))

/** @param {string} dir @param {string} name */
export const join = (dir, name) => (dir === '/' ? `/${name}` : `${dir}/${name}`)

// order compares strings as the store does, by their UTF-8 bytes. Surrogates
// represent characters that sort after all others.
/** @param {string} a @param {string} b */
export function order(a, b) {
  const n = Math.min(a.length, b.length)
  for (let i = 0; i < n; i++) {
    const x = a.charCodeAt(i)
    const y = b.charCodeAt(i)
    if (x !== y) return rank(x) - rank(y)
  }
  return a.length - b.length
}

/** @param {number} unit */
const rank = (unit) => (unit < 0xd800 ? unit : unit < 0xe000 ? unit + 0x2000 : unit - 0x800)

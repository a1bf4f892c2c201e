// The keys of the etcd port are files with encoded paths. These functions translate them for
// people. Package internal/format/etcdfile defines the format, and tests compare the two.
//
// A key is a string here. Each byte that is not part of valid UTF-8 is a lone surrogate:
// U+DC00 plus the byte.

/** @import { RawEntry } from '../types/api.js' */

const keyDir = '/etcd/'
const fold = '%/' // ends a name that has foldAt bytes, or stands for a missing leading slash
const foldAt = 240
const rawByte = 0xdc00

/** @param {string} path */
export const inEtcd = (path) => path.startsWith(keyDir)

/** @param {number} byte */
const percent = (byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`

const encoder = new TextEncoder()
/** @param {string} key */
const bytesOfKey = (key) =>
  [...key].flatMap((c) => (/\p{Cs}/u.test(c) ? c.charCodeAt(0) & 0xff : [...encoder.encode(c)]))

// fileOfKey returns the path of a key.
/** @param {string} key */
export function fileOfKey(key) {
  let dir = /^[^/]/.test(key) ? keyDir + fold : keyDir
  let name = ''
  for (const byte of bytesOfKey(key.replace(/^\//, ''))) {
    if (name.length >= foldAt) {
      dir += name + fold
      name = ''
    }
    const c = String.fromCharCode(byte)
    if (c === '/' && name) {
      dir += `${name}/`
      name = ''
    } else {
      const special = /[^ -~]|[/%=*?[\]{}\\]/.test(c) || (c === '.' && !name)
      name += special ? percent(byte) : c
    }
  }
  return `${dir}${name}=`
}

// character matches an escaped UTF-8 sequence, which may be invalid, or a single escaped byte.
const character = /%[CD][\dA-F]%[89AB][\dA-F]|%E[\dA-F](?:%[89AB][\dA-F]){2}|%F\d(?:%[89AB][\dA-F]){3}|%[\dA-F]{2}/g

/** @param {string} escapes */
function decode(escapes) {
  try {
    return decodeURIComponent(escapes)
  } catch {
    return escapes.replace(/%(..)/g, (_, hex) => String.fromCharCode(rawByte + parseInt(hex, 16)))
  }
}

// keyOf returns the key of a file, or '' if it has none.
/** @param {string} path */
export function keyOf(path) {
  if (!inEtcd(path)) return ''
  const stem = path.slice(keyDir.length, -1)
  const key = (stem.startsWith(fold) ? '' : '/') + stem.replaceAll(fold, '').replace(character, decode)
  return fileOfKey(key) === path ? key : ''
}

// prefixOf returns the beginning of all keys in a directory below /etcd, or ''.
/** @param {string} dir */
export const prefixOf = (dir) => (inEtcd(dir) ? keyOf(`${dir}/x=`).slice(0, -1) : '')

// spoken returns a file's etcd key, or the path of an ordinary file.
/** @param {string} path */
export const spoken = (path) => keyOf(path) || path

// meantPaths returns the files of the keys that someone may have meant by a path, starting
// with the most likely. A path outside /etcd may be the key itself.
/** @param {string} path */
export function meantPaths(path) {
  if (!inEtcd(path)) return [fileOfKey(path), fileOfKey(path.slice(1))]
  const key = typedKey(path.replace(/=$/, ''))
  const keys = [key, key.startsWith('/') ? key.slice(1) : `/${key}`]
  if (path.endsWith('=')) keys.push(`${key}=`)
  return keys.map(fileOfKey)
}

// typedKey decodes the names that are encoded correctly, and takes the others literally.
/** @param {string} stem */
function typedKey(stem) {
  const bare = stem.startsWith(keyDir + fold)
  const names = stem.split('/').slice(bare ? 3 : 2)
  const decoded = names.map((name) => keyOf(`${keyDir}${name}=`).slice(1) || name)
  return keyOf(`${stem}=`) || (bare ? '' : '/') + decoded.join('/')
}

// keyGlob returns a glob, relative to /etcd, for all keys that may match a search, except for
// foldedKeys. It contains the longest part of the search that has only one encoding.
/** @param {string} glob */
export function keyGlob(glob) {
  const parts = glob.replace(/^\/(\*\*)?etcd\//i, '').split(/[*?/.]|(?![a-zA-Z])\p{Cased}/u)
  const longest = parts.reduce((a, b) => (b.length > a.length ? b : a))
  const start = [...longest].slice(0, 16).join('') // too short to be folded
  return start ? `**${fileOfKey(`/${start}`).slice(keyDir.length, -1)}**` : '**'
}

// foldedKeys matches the files of keys with a very long name, which may be split anywhere.
export const foldedKeys = `${keyDir}**?${fold}**`

// portMessage matches the messages that the port writes. Its groups are the entries of the
// keys, the end of a lease, and the caller.
const portMessage = /^etcd(?:((?: [#vcl][0-9a-f]+)*)|( lease [0-9a-f]+ was revoked))(?: by (.+))?$/

// credit returns the author of a change, and its message as people should see it: the reason.
// Of the port's entries, only the leases remain. If a node wrote the change for a caller, the
// caller is the author. Anyone can write such a message, so with another author the caller
// stays in the text.
/** @param {Pick<RawEntry, 'path' | 'author' | 'message'>} change */
export function credit({ path, author, message = '' }) {
  const match = /^\/etcd(-state)?\//.test(path) && portMessage.exec(message)
  if (!match) return { author, reason: message }
  const [, entries = '', ending = '', caller = author] = match
  const leases = [...new Set(entries.match(/(?<= l)\w+/g))]
  let text = leases.length ? ` lease ${leases.join(', ')}` : ending
  if (author.startsWith('node ')) author = caller
  else if (caller !== author) text += ` by ${caller}`
  return { author, reason: text && `etcd${text}` }
}

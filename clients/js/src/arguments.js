// Checks of arguments, and the routes for paths and names.

import { DoozerError } from './errors.js'

/** @import * as api from '../doozer.js' */

/**
 * @param {unknown} value
 * @param {string} name
 * @returns {string}
 */
export function checkString(value, name) {
  if (typeof value !== 'string') throw new TypeError(`${name} must be a string, not ${typeof value}`)
  return value
}

/**
 * @param {unknown} value
 * @param {string} name
 * @returns {number}
 */
export function checkInteger(value, name, min = 0, max = Number.MAX_SAFE_INTEGER) {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`
  throw new TypeError(`${name} must be an integer ${range}, not ${typeof value === 'string' ? `"${value}"` : value}`)
}

/**
 * Rejects unknown options, because a misspelled condition would make a write unconditional.
 * @template {object} T
 * @param {T} options
 * @param {(keyof T & string)[]} known
 * @returns {T}
 */
export function checkOptions(options, known) {
  const expected = `an object with ${known.join(', ')}`
  if (Object.prototype.toString.call(options) !== '[object Object]') throw new TypeError(`expected ${expected}`)
  const unknown = Object.keys(options).find((name) => !known.some((option) => option === name))
  if (unknown) throw new TypeError(`unknown option ${unknown}: expected ${expected}`)
  return options
}

/**
 * Like `Object.entries`, which would silently find nothing in a Map.
 * @template T
 * @param {Record<string, T>} record
 */
export const entriesOf = (record) => (record instanceof Map ? [...record] : Object.entries(record))

/**
 * Encodes a path or name for a URL, which would resolve the names "." and "..".
 * @param {string} path
 */
function encodePath(path) {
  const names = path.split('/')
  if (names.includes('.') || names.includes('..') || /\p{Surrogate}/u.test(path)) {
    const message = `${JSON.stringify(path)}: bad path: a name can't be ".", ".." or invalid Unicode`
    throw new DoozerError(message, { code: 'BAD_PATH', path })
  }
  return names.map(encodeURIComponent).join('/')
}

/** @param {string} path */
export function fileRoute(path) {
  if (checkString(path, 'path').startsWith('/')) return `/v1/files${encodePath(path)}`
  throw new DoozerError(`${JSON.stringify(path)}: bad path: it must begin with a slash`, { code: 'BAD_PATH', path })
}

/**
 * @param {'locks' | 'services'} kind
 * @param {string} name
 */
export const nameRoute = (kind, name) => `/v1/${kind}/${encodePath(checkString(name, 'name'))}`

/**
 * Returns the rev that a write requires, if any. `{ ifRev: file?.rev }` is rejected for a missing file, because it
 * would overwrite a file that was created in between.
 * @param {api.WriteOptions} options
 */
export function requiredRev(options) {
  checkOptions(options, ['ifRev', 'message', 'signal'])
  return 'ifRev' in options ? checkInteger(options.ifRev, 'ifRev (0 for a missing file)') : undefined
}

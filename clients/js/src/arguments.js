// Checks of arguments, and the routes for paths and names.

import { DoozerError } from './errors.js'
import { classOf } from './runtime.js'

/** @import * as api from '../doozer.js' */

/**
 * @param {string} name
 * @param {string} expected
 * @param {unknown} value
 */
function badArgument(name, expected, value) {
  const isPrimitive = Object(value) !== value
  const got =
    typeof value === 'string' ? JSON.stringify(value.slice(0, 40)) : isPrimitive ? String(value) : classOf(value)
  return new TypeError(`${name} must be ${expected}, not ${got}`)
}

/**
 * @param {unknown} value
 * @param {string} name
 * @returns {string}
 */
export function checkString(value, name) {
  if (typeof value !== 'string') throw badArgument(name, 'a string', value)
  return value
}

/**
 * @param {unknown} value
 * @param {string} name
 */
export function checkFunction(value, name) {
  if (typeof value !== 'function') throw badArgument(name, 'a function', value)
}

/**
 * @param {unknown} value
 * @param {string} name
 * @returns {number}
 */
export function checkInteger(value, name, min = 0, max = Number.MAX_SAFE_INTEGER) {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`
  throw badArgument(name, `an integer ${range}`, value)
}

/**
 * @param {string} expected
 * @param {(value: any) => boolean} isValid
 * @returns {(value: unknown, name: string) => void}
 */
const checkThat = (expected, isValid) => (value, name) => {
  if (!isValid(value)) throw badArgument(name, expected, value)
}

/** @param {unknown} token */
export function checkToken(token) {
  // The message omits the value, which may be a secret.
  const isValid = token === '' || (typeof token === 'string' && /^\s*[!-~]+\s*$/.test(token))
  if (!isValid) throw new TypeError('bad token: use the output of "doozer access add --token"')
  return token
}

const checkDuration = checkThat('milliseconds from 0', (value) => typeof value === 'number' && value >= 0)

/**
 * The checks of the options of all methods. Other options are checked where they are used.
 * @type {Record<string, (value: unknown, name: string) => unknown>}
 */
const OPTION_CHECKS = {
  ca: checkString,
  delete: checkThat('an array of paths', Array.isArray),
  discover: checkThat('true or false', (value) => typeof value === 'boolean'),
  fetch: checkFunction,
  key: checkString,
  limit: (value, name) => checkInteger(value, name, 1),
  message: checkString,
  missingOk: checkThat('true or false', (value) => typeof value === 'boolean'),
  mode: checkThat('read or write', (value) => value === 'read' || value === 'write'),
  onChange: checkFunction,
  onError: checkFunction,
  rev: checkThat('an integer of at least 0', (value) => Object(value) !== value && /^\d+$/.test(String(value))),
  signal: checkThat('an AbortSignal', (value) => typeof value.throwIfAborted === 'function'),
  timeout: checkDuration,
  token: checkToken,
  wait: checkDuration,
  why: checkString,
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
  if (classOf(options) !== 'Object') throw new TypeError(`expected ${expected}`)
  const unknown = Object.keys(options).find((name) => !known.some((option) => option === name))
  if (unknown) throw new TypeError(`unknown option ${unknown}: expected ${expected}`)
  for (const name of known) if (options[name] != null) OPTION_CHECKS[name]?.(options[name], name)
  return options
}

/**
 * Returns the options and the callback of `lock` or `lead`. Both are optional.
 * @param {any[]} rest
 * @returns {[api.LockOptions, ((lock: api.Lock) => unknown)?]}
 */
export function optionsAndCallback(rest) {
  const [options = {}, callback, extra] = typeof rest[0] === 'function' ? [{}, ...rest] : rest
  if (extra !== undefined) throw new TypeError('the callback must be the last argument: put the options before it')
  if (callback != null) checkFunction(callback, 'the callback')
  return [options, callback]
}

/**
 * Like `Object.entries`, which would silently find nothing in a Map, and the indexes in an array.
 * @template T
 * @param {Record<string, T> | Map<string, T>} record
 * @param {string} name
 * @returns {[string, T][]}
 */
export function entriesOf(record, name) {
  if (classOf(record) === 'Object') return Object.entries(record)
  if (classOf(record) !== 'Map') throw badArgument(name, 'an object or a Map', record)
  return [...Object(record)].map(([key, value]) => [checkString(key, `a key of ${name}`), value])
}

/**
 * @param {string} path
 * @param {string} problem
 */
const badPath = (path, problem) =>
  new DoozerError(`${JSON.stringify(path)}: bad path: ${problem}`, { code: 'BAD_PATH', path })

/**
 * Rejects paths and names that would arrive as other ones: a URL resolves "." and "..", and UTF-8 can't encode half of
 * a surrogate pair.
 * @param {unknown} value
 */
export function checkPath(value) {
  const path = checkString(value, 'path')
  if (/(^|\/)\.\.?(\/|$)|\p{Surrogate}/u.test(path)) throw badPath(path, `a name can't be ".", ".." or invalid Unicode`)
  return path
}

/** @param {string} path */
const encodePath = (path) => encodeURIComponent(checkPath(path)).replaceAll('%2F', '/')

/** @param {string} path */
export function fileRoute(path) {
  if (!checkString(path, 'path').startsWith('/')) throw badPath(path, 'it must begin with a slash')
  return `/v1/files${encodePath(path)}`
}

/**
 * @param {'locks' | 'services'} kind
 * @param {string} name
 */
export const nameRoute = (kind, name) => `/v1/${kind}/${encodePath(checkString(name, 'name'))}`

/**
 * Checks a name that becomes part of a glob. Nodes check the names in routes.
 * @param {'locks' | 'services'} kind
 * @param {string} name
 */
export function checkName(kind, name) {
  if (/^$|[*?[\]{}\\]/.test(checkString(name, 'name'))) throw badPath(name, "a name can't be empty or contain *?[]{}\\")
  if (kind === 'services' && name.includes('/')) throw badPath(name, "the name of a service can't contain a slash")
  return checkPath(name)
}

/**
 * Returns the rev that a write requires, if any. `{ ifRev: file?.rev }` is rejected for a missing file, because it
 * would overwrite a file that was created in between.
 * @param {api.WriteOptions} options
 */
export function requiredRev(options) {
  checkOptions(options, ['ifRev', 'message', 'signal'])
  return 'ifRev' in options ? checkInteger(options.ifRev, 'ifRev (0 for a missing file)') : undefined
}

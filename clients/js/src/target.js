// The addresses of nodes, from a URI or a key file.

import { checkString } from './arguments.js'
import { isFile, settingIn } from './keys.js'
import { classOf, nodejs } from './runtime.js'

/** @typedef {{ url: string, mayBePlain?: boolean }} Endpoint */

/**
 * Returns the addresses, the key file and the option stay of a URI.
 * @param {unknown} uri
 * @returns {[string[], string?, string?]}
 */
export function splitUri(uri) {
  const textOf = (/** @type {unknown} */ url) => (classOf(url) === 'URL' ? String(url) : checkString(url, 'a URL'))
  if (Array.isArray(uri)) return [uri.map(textOf)]
  const text = textOf(uri)
  if (text.startsWith('doozer:?')) {
    const query = new URLSearchParams(text.slice('doozer:?'.length))
    const unsupported = [...query.keys()].find((name) => !['ca', 'key', 'stay'].includes(name))
    if (unsupported) throw new TypeError(`${unsupported}= is not supported over HTTP: list the nodes`)
    return [query.getAll('ca'), query.get('key') ?? undefined, query.get('stay') ?? undefined]
  }
  if (!text.includes('://')) {
    if (!nodejs && globalThis.location && text.startsWith('/')) return [[new URL(text, globalThis.location.href).href]]
    if (/[/\\]|\.(key|node)$/.test(text) || isFile(text)) return [[], text]
  }
  return [text.split(/[\s,]+/).filter(Boolean)]
}

export function defaultUri() {
  if (!nodejs) {
    if (globalThis.location) return globalThis.location.origin
    throw new TypeError('pass the URL of a node, or use Node.js 26 or later')
  }
  return nodejs.env.DOOZER_URI || defaultKey(nodejs) || '127.0.0.1'
}

/**
 * Returns the path of the user's key file, if there is one.
 * @param {NonNullable<typeof nodejs>} process
 */
function defaultKey(process) {
  try {
    const key = `${process.getBuiltinModule('node:os').homedir()}/.config/doozer/key`
    return isFile(key) ? key : undefined
  } catch {
    return undefined // the user has no home directory
  }
}

/**
 * @param {string} address
 * @param {boolean} secure whether an address without a scheme uses TLS
 * @returns {Endpoint}
 */
export function parseAddress(address, secure) {
  const bare = !address.includes('://')
  // DOOZER_URI is shared with the command line, so it may have the default port of gRPC.
  const withPort = /:\d+$/.test(address) ? address.replace(/:8046$/, ':8000') : `${address}:8000`
  const text = bare ? `${secure ? 'https' : 'http'}://${withPort}` : address
  const url = URL.canParse(text) && !/^\d+$/.test(address) ? new URL(text) : undefined
  if (url?.username || url?.password) throw new TypeError("an address can't contain a password: use the option token")
  if (!url || !/^https?:$/.test(url.protocol) || url.search) {
    throw new TypeError(`bad address ${JSON.stringify(address)}: use http://HOST:8000`)
  }
  // A web port on loopback accepts plain HTTP, even in a cluster with keys.
  const mayBePlain = bare && secure && /^(127(\.\d+){3}|\[::1\]|localhost)$/.test(url.hostname)
  return { url: url.origin + url.pathname.replace(/\/$/, ''), mayBePlain }
}

/**
 * Returns the addresses of the web ports that a key file lists.
 * @param {string} key
 */
export function addressesIn(key) {
  const setting = (/** @type {string} */ name) => settingIn(key, name)?.split(',')
  // In the file of a node, web is the address on which that node listens.
  const web = setting('name') ? undefined : setting('web')
  return web ?? setting('nodes')?.map((address) => address.replace(/:\d+$/, '')) ?? []
}

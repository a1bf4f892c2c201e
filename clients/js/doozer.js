// The JavaScript client of doozer, for Node.js and browsers. MIT license.
// doozer.d.ts documents the API. Guide: https://github.com/doozer-store/doozer/blob/main/docs/javascript.md

/** @import * as api from './doozer.js' */

// Times are in milliseconds.
const DEFAULT_TIMEOUT = 10_000
const DEFAULT_TTL = 15_000
const ATTEMPT_TIMEOUT = 2000 // then the next node is tried
const WATCH_PROGRESS = 1000 // how often a node confirms that a watch is alive
const WATCH_SILENCE = 3000 // then the watch moves to the next node
const LOCK_POLL = 5000 // how long a node holds a waiter's request; this bounds the delay that a hanging node causes
const RECOVERY_DELAY = 1000 // before background work starts again after an error
const DISCOVERY_INTERVAL = 30_000
const MAX_TIMER = 2 ** 31 - 1 // setTimeout fires at once beyond this
const MAX_MARKS = 16 // unconfirmed requests of a session that fit into a URL

// Codes of Node.js for a handshake with a port that has no TLS.
const NOT_TLS = ['EPROTO', 'ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG']

// Bundlers and browsers don't see modules that are loaded in this way.
const nodejs = typeof globalThis.process?.getBuiltinModule === 'function' ? globalThis.process : undefined

// Errors

/** @implements {api.DoozerError} */
export class DoozerError extends Error {
  name = 'DoozerError'

  /**
   * @param {string} message
   * @param {api.ErrorDetails} [details]
   */
  constructor(message, { code = '', path = '', rev = 0, cause } = {}) {
    super(message, cause === undefined ? {} : { cause })
    this.code = code
    this.path = path
    this.rev = rev
  }
}

export class NotFoundError extends DoozerError {
  name = 'NotFoundError'
}

export class ConflictError extends DoozerError {
  name = 'ConflictError'
}

export class DeniedError extends DoozerError {
  name = 'DeniedError'
}

export class UnavailableError extends DoozerError {
  name = 'UnavailableError'
}

export class UnknownOutcomeError extends DoozerError {
  name = 'UnknownOutcomeError'
}

export class LockLostError extends DoozerError {
  name = 'LockLostError'
}

export class BusyError extends DoozerError {
  name = 'BusyError'
}

/** A failed attempt that another node may serve. It never reaches the caller. */
class RetryableError extends Error {
  /**
   * @param {string} message
   * @param {{ rejected?: boolean, timedOut?: boolean, delay?: number, cause?: unknown }} details
   */
  constructor(message, { rejected = false, timedOut = false, delay, cause }) {
    super(message, cause === undefined ? {} : { cause })
    /** Whether the attempt certainly changed nothing. */
    this.rejected = rejected
    this.timedOut = timedOut
    this.delay = delay
  }
}

/** @type {Record<number, typeof DoozerError>} */
const ERROR_CLASSES = { 403: DeniedError, 404: NotFoundError, 412: ConflictError, 421: DeniedError }

/** @param {{ status: number, code: string, detail: string, path?: string, rev?: number, retry_ms?: number }} problem */
function errorFromProblem({ status, code, detail, path, rev, retry_ms: delay }) {
  const error = new (ERROR_CLASSES[status] ?? DoozerError)(detail, { code, path, rev })
  if (status !== 429 && status < 500) return error
  return new RetryableError(detail, { rejected: status === 429 || status === 503, delay, cause: error })
}

/**
 * @param {number} status
 * @param {Uint8Array} body
 * @param {string} url
 */
function errorFromResponse(status, body, url) {
  const text = new TextDecoder().decode(body)
  try {
    const problem = JSON.parse(text)
    if (problem.code && problem.detail) return errorFromProblem({ ...problem, status })
  } catch {
    // The response is from a proxy, or from another kind of server.
  }
  const message = `HTTP status ${status} ${JSON.stringify(text.trim().slice(0, 100))}`
  if (status >= 500 || status === 408 || status === 429) return new RetryableError(message, {})
  if (status === 401 || status === 403) return new DeniedError(`${url}: ${message}`)
  return new DoozerError(`${url}: ${message}: check that this is the web port of a node`)
}

/**
 * @param {unknown} error
 * @param {string} code
 */
const hasCode = (error, code) => error instanceof DoozerError && error.code === code

// Time and cancellation

/** Reads both clocks: the monotonic one may stand still while the machine is suspended, and the other can be set. */
const now = () => ({ monotonic: performance.now(), wall: Date.now() })

/** A moment that has passed as soon as one of the clocks says so. */
class Deadline {
  /** @param {number} duration */
  constructor(duration, start = now()) {
    this.duration = duration
    this.start = start
  }

  get remaining() {
    const elapsed = Math.max(performance.now() - this.start.monotonic, Date.now() - this.start.wall)
    return Math.max(0, this.duration - elapsed)
  }

  get passed() {
    return this.remaining === 0
  }
}

const noop = () => {}

/** Returns a controller whose signal can have any number of listeners without a warning. */
function sharedController() {
  const controller = new AbortController()
  nodejs?.getBuiltinModule('node:events').setMaxListeners(0, controller.signal)
  return controller
}

/** @typedef {(AbortSignal | undefined)[]} Signals */

/** @param {Signals} signals */
function throwIfAborted(signals) {
  for (const signal of signals) signal?.throwIfAborted()
}

/**
 * Calls a listener when a signal aborts, until the returned function is called. `AbortSignal.any` would do, but it
 * leaks memory in Node.js 20 if a signal lives long.
 * @param {Signals} signals
 * @param {(reason: unknown) => void} listener
 */
function onAbort(signals, listener) {
  const check = () => {
    const aborted = signals.find((signal) => signal?.aborted)
    if (aborted) listener(aborted.reason)
  }
  for (const signal of signals) signal?.addEventListener('abort', check)
  check()
  return () => signals.forEach((signal) => signal?.removeEventListener('abort', check))
}

/**
 * Waits for a promise until a signal aborts or the timeout passes. The work behind the promise continues.
 * @template T
 * @param {Promise<T>} promise
 * @param {Signals} signals
 * @returns {Promise<T>}
 */
function waitFor(promise, signals, timeout = Infinity) {
  let cleanUp = noop
  return new Promise((resolve, reject) => {
    const expire = () => reject(new UnavailableError(`no node responded within ${timeout} ms`))
    const timer = timeout <= MAX_TIMER ? setTimeout(expire, timeout) : undefined
    const stopListening = onAbort(signals, reject)
    cleanUp = () => {
      clearTimeout(timer)
      stopListening()
    }
    promise.then(resolve, reject)
  }).finally(() => cleanUp())
}

/**
 * @param {number} duration
 * @param {Signals} signals
 */
async function sleep(duration, signals, { ref = true } = {}) {
  /** @type {NodeJS.Timeout | undefined} */
  let timer
  const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, duration)))
  if (!ref) timer?.unref?.()
  await waitFor(elapsed, signals).finally(() => clearTimeout(timer))
}

/**
 * Returns a random delay that grows with the number of failures.
 * @param {number} failures
 */
const backoff = (failures) => Math.min(20 * 1.3 ** failures, 500) * (0.5 + Math.random())

/** Runs tasks one at a time, in order. */
class Queue {
  /** @type {Promise<unknown>} */
  #tail = Promise.resolve()
  #lastSuccess = now()
  size = 0

  /**
   * The task gets a deadline. Its time in the queue counts, unless the tasks before it make progress.
   * @template T
   * @param {(deadline: Deadline) => Promise<T>} task
   * @param {Signals} [signals]
   * @returns {Promise<T>}
   */
  async run(task, signals = [], timeout = Infinity) {
    const deadline = new Deadline(timeout)
    const previous = this.#tail
    let finish = noop
    const finished = new Promise((resolve) => (finish = () => resolve(undefined)))
    this.#tail = previous.then(() => finished)
    this.size++
    try {
      await waitFor(previous, signals)
      const progressed = this.#lastSuccess.monotonic > deadline.start.monotonic
      const result = await task(progressed ? new Deadline(timeout, this.#lastSuccess) : deadline)
      this.#lastSuccess = now()
      return result
    } finally {
      this.size--
      finish()
    }
  }
}

// Values and arguments

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** @typedef {{ path: string, rev: number, value?: string, value_base64?: string }} FileJSON */

/** @implements {api.StoredFile} */
class StoredFile {
  /**
   * @param {string} path
   * @param {number} rev
   * @param {Uint8Array} value
   */
  constructor(path, rev, value) {
    this.path = path
    this.rev = rev
    this.value = value
  }

  /** @param {FileJSON} json */
  static from({ path, rev, value, value_base64: base64 }) {
    const bytes = base64 ? Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)) : encoder.encode(value)
    return new StoredFile(path, rev, bytes)
  }

  get text() {
    try {
      return decoder.decode(this.value)
    } catch (cause) {
      throw new TypeError(`${this.path} is not UTF-8: use its value instead of its text`, { cause })
    }
  }

  json() {
    return JSON.parse(this.text.replace(/^\ufeff/, ''))
  }

  toString() {
    return this.text
  }
}

/**
 * @param {StoredFile | undefined} a
 * @param {StoredFile | undefined} b
 */
const sameFile = (a, b) =>
  a && b && a.rev === b.rev && a.value.length === b.value.length && a.value.every((byte, i) => byte === b.value[i])

/**
 * Returns a copy of the bytes to store.
 * @param {unknown} value
 * @returns {Uint8Array<ArrayBuffer>}
 */
function toBytes(value) {
  if (value instanceof StoredFile) return toBytes(value.value)
  if (value instanceof ArrayBuffer) return new Uint8Array(value.slice(0))
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice()
  if (typeof value === 'string' || typeof value === 'bigint') return encoder.encode(String(value))
  // JSON.stringify would turn these into null, {} or nothing.
  const type = typeof value === 'number' ? String(value) : Object.prototype.toString.call(value).slice(8, -1)
  const json = JSON.stringify(value)
  if (json === undefined || (json === 'null' && value !== null) || (json === '{}' && type !== 'Object')) {
    throw new TypeError(`can't store ${type}: use a string, bytes, or a value that JSON can represent`)
  }
  return encoder.encode(json)
}

/** @param {Uint8Array} bytes */
function toBase64(bytes) {
  let binary = ''
  for (let i = 0; i < bytes.length; i += 8192) binary += String.fromCharCode(...bytes.subarray(i, i + 8192))
  return btoa(binary)
}

/**
 * @param {unknown} value
 * @param {string} name
 * @returns {string}
 */
function checkString(value, name) {
  if (typeof value !== 'string') throw new TypeError(`${name} must be a string, not ${typeof value}`)
  return value
}

/**
 * @param {unknown} value
 * @param {string} name
 * @returns {number}
 */
function checkInteger(value, name, min = 0, max = Number.MAX_SAFE_INTEGER) {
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
function checkOptions(options, known) {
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
const entriesOf = (record) => (record instanceof Map ? [...record] : Object.entries(record))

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
function fileRoute(path) {
  if (checkString(path, 'path').startsWith('/')) return `/v1/files${encodePath(path)}`
  throw new DoozerError(`${JSON.stringify(path)}: bad path: it must begin with a slash`, { code: 'BAD_PATH', path })
}

/**
 * @param {'locks' | 'services'} kind
 * @param {string} name
 */
const nameRoute = (kind, name) => `/v1/${kind}/${encodePath(checkString(name, 'name'))}`

/**
 * Returns the rev that a write requires, if any. `{ ifRev: file?.rev }` is rejected for a missing file, because it
 * would overwrite a file that was created in between.
 * @param {api.WriteOptions} options
 */
function requiredRev(options) {
  checkOptions(options, ['ifRev', 'message', 'signal'])
  return 'ifRev' in options ? checkInteger(options.ifRev, 'ifRev (0 for a missing file)') : undefined
}

// Addresses and credentials

/** @typedef {{ url: string, mayBePlain?: boolean }} Endpoint */

/**
 * Returns the addresses, the key file and the option stay of a URI.
 * @param {unknown} uri
 * @returns {[string[], string?, string?]}
 */
function splitUri(uri) {
  if (Array.isArray(uri)) return [uri.map(String)]
  const text = uri instanceof URL ? uri.href : checkString(uri, 'uri')
  if (text.startsWith('doozer:?')) {
    const query = new URLSearchParams(text.slice('doozer:?'.length))
    const unsupported = [...query.keys()].find((name) => !['ca', 'key', 'stay'].includes(name))
    if (unsupported) throw new TypeError(`${unsupported}= is not supported over HTTP: list the nodes`)
    return [query.getAll('ca'), query.get('key') ?? undefined, query.get('stay') ?? undefined]
  }
  if (!text.includes('://')) {
    if (!nodejs && text.startsWith('/')) return [[new URL(text, globalThis.location.href).href]]
    if (/[/\\]|\.(key|node)$/.test(text) || isFile(text)) return [[], text]
  }
  return [text.split(/[\s,]+/).filter(Boolean)]
}

/** @param {string} path */
const isFile = (path) => nodejs?.getBuiltinModule('node:fs').statSync(path, { throwIfNoEntry: false })?.isFile()

function defaultUri() {
  if (!nodejs) {
    if (globalThis.location) return globalThis.location.origin
    throw new TypeError('pass the URL of a node, or use Node.js 20.16 or later')
  }
  const key = `${nodejs.getBuiltinModule('node:os').homedir()}/.config/doozer/key`
  return nodejs.env.DOOZER_URI || (isFile(key) ? key : '127.0.0.1')
}

/**
 * @param {string} address
 * @param {boolean} secure whether an address without a scheme uses TLS
 * @returns {Endpoint}
 */
function parseAddress(address, secure) {
  const bare = !address.includes('://')
  // DOOZER_URI is shared with the command line, so it may have the default port of gRPC.
  const withPort = /:\d+$/.test(address) ? address.replace(/:8046$/, ':8000') : `${address}:8000`
  const text = bare ? `${secure ? 'https' : 'http'}://${withPort}` : address
  const url = URL.canParse(text) && !/^\d+$/.test(address) ? new URL(text) : undefined
  if (url?.username || url?.password) throw new TypeError("an address can't contain a password: use the option token")
  if (!url || !/^https?:$/.test(url.protocol) || url.search) {
    throw new TypeError(`bad address ${JSON.stringify(address)}: use http://HOST:8000`)
  }
  // A web port on loopback has no TLS, even in a cluster with keys.
  const mayBePlain = bare && secure && /^(127(\.\d+){3}|\[::1\]|localhost)$/.test(url.hostname)
  return { url: url.origin + url.pathname.replace(/\/$/, ''), mayBePlain }
}

/** @param {string} path */
function readPem(path) {
  if (path.includes('-----BEGIN')) throw new TypeError("this is the content of a key file: pass the file's path")
  const text = nodejs?.getBuiltinModule('node:fs').readFileSync(path, 'utf8') ?? ''
  if (!text.includes('-----BEGIN')) throw new TypeError(`${path} is not a key file or certificate`)
  return text.replace(/^\ufeff/, '')
}

/**
 * Reads the TLS options for a key and a certificate.
 * @param {{ key?: string, ca?: string }} paths
 */
function readCredentials({ key, ca }) {
  if (!key) return ca ? { ca: readPem(ca) } : {}
  const isDirectory = !key.includes('-----BEGIN') && nodejs?.getBuiltinModule('node:fs').statSync(key).isDirectory()
  const part = (/** @type {string} */ name) => readPem(isDirectory ? `${key}/${name}` : key)
  return { ca: ca ? readPem(ca) : part('ca.crt'), cert: part('tls.crt'), key: part('tls.key') }
}

/**
 * Returns the value of a line above the certificates of a key file.
 * @param {string} key
 * @param {string} name
 */
function settingIn(key, name) {
  const header = isFile(key) ? readPem(key).split('-----BEGIN')[0] : ''
  return header.match(new RegExp(`^${name}\\s+(\\S+)`, 'm'))?.[1]
}

/**
 * Returns the addresses of the web ports that a key file lists.
 * @param {string} key
 */
function addressesIn(key) {
  const setting = (/** @type {string} */ name) => settingIn(key, name)?.split(',')
  // In the file of a node, web is the address on which that node listens.
  const web = setting('name') ? undefined : setting('web')
  return web ?? setting('nodes')?.map((address) => address.replace(/:\d+$/, '')) ?? []
}

// HTTP

/**
 * @typedef {{ method: string, headers: Record<string, string>, body?: Uint8Array<ArrayBuffer>, signal: AbortSignal }} Init
 * @typedef {{ status: number, etag?: string | null, chunks: AsyncIterable<Uint8Array> }} Incoming
 * @typedef {{ generation: number, renew(generation: number): boolean }} Key
 * @typedef {{ send(url: string, init: Init): Promise<Incoming>, close(): void, key?: Key }} Adapter
 *   sends one request, and reports failures of the network as a RetryableError
 */

/**
 * @param {NonNullable<api.ClientOptions['fetch']>} fetch
 * @returns {Adapter}
 */
function fetchAdapter(fetch) {
  /**
   * @param {unknown} cause
   * @returns {never}
   */
  const fail = (cause) => {
    throw cause instanceof TypeError ? new RetryableError(cause.message, { cause }) : cause
  }
  /** @param {Response} response */
  async function* chunksOf({ body }) {
    const reader = body?.getReader() // Safari can't iterate over a stream
    while (reader) {
      const { done, value } = await reader.read().catch(fail)
      if (done) return
      yield value
    }
  }
  return {
    async send(url, init) {
      // keepalive lets a page close its session while it unloads.
      const keepalive = init.method === 'DELETE'
      const response = await fetch(url, { ...init, keepalive, cache: 'no-store', redirect: 'manual' }).catch(fail)
      return { status: response.status, etag: response.headers.get('etag'), chunks: chunksOf(response) }
    },
    close: noop,
  }
}

/**
 * Returns an agent that uses a key, which `fetch` can't. Each new connection reads the files again. If they are
 * missing, damaged or of another cluster, the previous ones stay in use.
 * @param {NodeJS.Process} nodejs
 * @param {{ key?: string, ca?: string }} paths
 */
function tlsAgent(nodejs, paths) {
  const https = nodejs.getBuiltinModule('node:https')
  const tls = nodejs.getBuiltinModule('node:tls')
  /** @param {{ text: string, secureContext: import('node:tls').SecureContext }} [known] */
  const load = (known) => {
    const options = readCredentials(paths)
    const text = JSON.stringify(options)
    return text === known?.text ? known : { text, secureContext: tls.createSecureContext(options) }
  }
  let newest = load()
  let trusted = newest // the last files that accepted a node
  let renewed = newest // no connection has older files
  /** @type {typeof newest | undefined} files that did not accept a node */
  let foreign
  const reload = () => {
    try {
      newest = load(newest)
    } catch {
      // The file is being replaced. The previous key may still be valid.
    }
    return newest
  }
  // The certificates from "doozerd init" are valid for the name doozer, whatever the address.
  const pinned = isFile(paths.ca ?? paths.key ?? '')
  /** @type {typeof tls.checkServerIdentity} */
  const checkServerIdentity = (host, cert) =>
    pinned && !tls.checkServerIdentity('doozer', cert) ? undefined : tls.checkServerIdentity(host, cert)

  const agent = new https.Agent({ keepAlive: true, checkServerIdentity })
  const connect = agent.createConnection.bind(agent)
  agent.createConnection = (options, callback) => {
    const files = reload() === foreign ? trusted : newest
    const socket = connect(Object.assign({ secureContext: files.secureContext }, options), callback)
    socket?.once('secureConnect', () => (trusted = files))
    socket?.once('error', () => {
      if (Object(socket).authorizationError) foreign = files === trusted ? undefined : files
    })
    return socket
  }
  return Object.assign(agent, {
    generation: 0,
    /**
     * Closes all connections if the files have changed. Reports whether a request that began in the given generation
     * may have used an old key.
     * @param {number} generation
     */
    renew(generation) {
      if (reload() !== renewed) {
        renewed = newest
        this.generation++
        agent.destroy()
      }
      return this.generation !== generation
    },
  })
}

/**
 * @param {NodeJS.Process} nodejs
 * @param {{ key?: string, ca?: string }} paths
 * @returns {Adapter}
 */
function nodeAdapter(nodejs, paths) {
  const http = nodejs.getBuiltinModule('node:http')
  const plain = new http.Agent({ keepAlive: true })
  let secure = paths.key || paths.ca ? tlsAgent(nodejs, paths) : undefined

  /** @param {import('node:http').IncomingMessage} response */
  async function* chunksOf(response) {
    try {
      yield* response
    } catch (cause) {
      throw new RetryableError('the connection was closed during the response', { cause })
    }
  }
  return {
    key: secure,
    send: (url, { body, signal, ...options }) =>
      new Promise((resolve, reject) => {
        const agent = url.startsWith('https:') ? (secure ??= tlsAgent(nodejs, paths)) : plain
        const request = http.request(url, { ...options, agent })
        let connected = false
        request.on('socket', (socket) => {
          connected = request.reusedSocket
          if (!connected) socket.once(agent === plain ? 'connect' : 'secureConnect', () => (connected = true))
        })
        request.on('response', (response) => {
          resolve({ status: response.statusCode ?? 0, etag: response.headers.etag, chunks: chunksOf(response) })
        })
        /** @param {Error & { code?: string }} cause */
        const fail = (cause) =>
          reject(new RetryableError(cause.message || `${cause.code}`, { rejected: !connected, cause }))
        request.on('error', fail)
        const stopListening = onAbort([signal], () => request.destroy())
        request.on('close', stopListening)
        request.end(body)
      }),
    close() {
      plain.destroy()
      secure?.destroy()
    },
  }
}

/** @param {AsyncIterable<Uint8Array>} chunks */
async function readAll(chunks) {
  const parts = []
  for await (const chunk of chunks) parts.push(chunk)
  const bytes = new Uint8Array(parts.reduce((length, part) => length + part.length, 0))
  let offset = 0
  for (const part of parts) {
    bytes.set(part, offset)
    offset += part.length
  }
  return bytes
}

/**
 * @typedef {object} Call
 * @property {string} route
 * @property {string} [method]
 * @property {Record<string, unknown>} [query]
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array<ArrayBuffer>} [body]
 * @property {Signals} signals
 * @property {Deadline} [deadline]
 * @property {number} [patience] how long a node may be silent before the next one is tried
 * @property {{ attempt: number, retry: number }} [times] replace the patience and limit the pauses, for a session
 * @property {boolean} [reportUnknown] whether it matters to the caller that a failed attempt may have been applied
 */

/** Sends requests to one node at a time, and moves to the next node when it fails. */
class Transport {
  #adapter
  #secure
  #seeds
  #endpoints
  #current
  /** @type {Record<string, string>} */
  #headers = {}
  #nextDiscovery
  #closed = sharedController()

  /**
   * @param {unknown} uri
   * @param {api.ClientOptions & { timeout: number }} options
   */
  constructor(uri, { key, ca, token = nodejs?.env.DOOZER_TOKEN, fetch, timeout, discover = Boolean(nodejs) }) {
    const [given, keyOfUri, stay] = uri === undefined && key ? [[]] : splitUri(uri ?? defaultUri())
    key ??= keyOfUri
    if ((key || ca) && (fetch || !nodejs)) throw new TypeError("fetch can't use a key or ca: use a token")
    this.#adapter = nodejs && !fetch ? nodeAdapter(nodejs, { key, ca }) : fetchAdapter(fetch ?? globalThis.fetch)

    if (token) {
      if (!/^\s*[!-~]+\s*$/.test(token)) throw new TypeError('bad token: use the output of "doozer access add --token"')
      this.#headers.authorization = `Bearer ${token.trim()}`
    }
    this.#secure = Boolean(key || ca || token)
    const addresses = given.length === 0 && key ? addressesIn(key) : given
    if (addresses.length === 0) throw new TypeError('no address of a node: pass http://HOST:8000')
    this.#endpoints = this.#seeds = addresses.map((address) => parseAddress(address, this.#secure))
    this.#current = this.#seeds[Math.floor(Math.random() * this.#seeds.length)]
    const namedOnly = (stay ?? (key && settingIn(key, 'stay'))) === 'named'
    this.#nextDiscovery = new Deadline(discover && !namedOnly ? 0 : Infinity)
    this.timeout = timeout
  }

  /**
   * Repeats a request until a node serves it or the deadline passes.
   * @param {Call} call
   */
  async request(call) {
    const { signals, deadline = new Deadline(this.timeout) } = call
    const retrier = this.retrier(call.patience ?? ATTEMPT_TIMEOUT, call.times)
    let mayBeApplied = false
    try {
      for (;;) {
        throwIfAborted(signals)
        if (deadline.passed) throw retrier.unavailable()
        try {
          const response = await retrier.attempt({ ...call, deadline })
          const body = await readAll(response.chunks)
          return { body, etag: response.etag, json: () => JSON.parse(decoder.decode(body)) }
        } catch (error) {
          if (error instanceof RetryableError && !error.rejected) mayBeApplied = true
          await retrier.recover(error, signals, deadline)
        }
      }
    } catch (cause) {
      // The store remembers these errors as the result of a write, so all attempts have the same one.
      const isResult = ['REV_MISMATCH', 'NOENT', 'ISDIR', 'NOTDIR'].some((code) => hasCode(cause, code))
      if (!call.reportUnknown || !mayBeApplied || isResult) throw cause
      const reason = cause instanceof Error ? cause.message : cause
      throw new UnknownOutcomeError(`the write may or may not have been applied: ${reason}`, { cause })
    }
  }

  /**
   * Returns the state of a series of attempts.
   * @param {number} patience
   * @param {Call['times']} [times]
   */
  retrier(patience, times) {
    let [endpoint, failures, timeouts] = [this.#current, 0, 0]
    /** @type {RetryableError | undefined} */
    let last
    let where = ''
    const { key } = this.#adapter
    let generation = 0
    return {
      /** @param {Call} call */
      attempt: (call) => {
        endpoint = this.#current
        generation = key?.generation ?? 0
        // If all nodes time out, they may be slow rather than dead.
        const limit = times?.attempt ?? patience * 2 ** Math.min(timeouts / this.#endpoints.length, 4)
        return this.#attempt(endpoint, call, limit)
      },
      /**
       * Prepares the next attempt, or throws if there must be none.
       * @param {unknown} error
       * @param {Signals} signals
       */
      recover: async (error, signals, deadline = new Deadline(Infinity)) => {
        throwIfAborted(signals)
        if (error instanceof DeniedError && key?.renew(generation)) return
        if (!(error instanceof RetryableError)) throw error
        // The deadline usually cuts the last attempt short, so an earlier error says more.
        if (!last || !deadline.passed) [last, where] = [error, endpoint.url]
        if (error.timedOut) timeouts++
        this.#leave(endpoint, error)
        const pause = error.delay ?? Math.min(backoff(failures++), times?.retry ?? Infinity)
        await sleep(Math.min(pause, deadline.remaining), signals)
      },
      reset: () => void (failures = timeouts = 0),
      unavailable: () => {
        const reason = last ? `${where}: ${last.message}` : 'earlier calls used up the time'
        const code = last?.cause instanceof DoozerError ? last.cause.code : ''
        return new UnavailableError(`no node served the request in time: ${reason}`, { code, cause: last?.cause })
      },
    }
  }

  /**
   * Sends a request once. The caller must iterate over the chunks of the response.
   * @param {Endpoint} endpoint
   * @param {Call} call
   * @param {number} patience
   * @returns {Promise<Incoming>}
   */
  async #attempt(endpoint, { route, method = 'GET', query = {}, headers, body, signals, deadline }, patience) {
    const params = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, `${value}`]]))
    const url = endpoint.url + route + (params.length > 0 ? `?${new URLSearchParams(params)}` : '')
    const controller = new AbortController()
    const { signal } = controller
    const stopListening = onAbort(signals, () => controller.abort())

    /**
     * @template T
     * @param {Promise<T>} promise
     */
    const guard = async (promise) => {
      const limit = Math.min(patience, deadline?.remaining ?? Infinity)
      const timer = setTimeout(() => controller.abort(), limit)
      try {
        return await promise
      } catch (error) {
        stopListening()
        if (!signal.aborted) throw error
        const rejected = error instanceof RetryableError && error.rejected
        throw new RetryableError(`no response for ${Math.round(limit)} ms`, { rejected, timedOut: true })
      } finally {
        clearTimeout(timer)
      }
    }
    const init = { method, headers: { ...this.#headers, ...headers }, body, signal }
    const response = await guard(this.#adapter.send(url, init))

    // The timer runs only while the consumer waits for a chunk, so a slow consumer does not look like a silent node.
    async function* chunks() {
      const iterator = response.chunks[Symbol.asyncIterator]()
      let next
      try {
        while (!(next = await guard(iterator.next())).done) yield next.value
      } finally {
        stopListening()
        if (!next?.done) controller.abort()
      }
    }
    if (response.status < 200 || response.status > 299) {
      throw errorFromResponse(response.status, await readAll(chunks()), endpoint.url)
    }
    if (this.#nextDiscovery.passed) this.#discover(endpoint).catch(noop) // the known nodes remain
    return { ...response, chunks: chunks() }
  }

  /**
   * @param {Endpoint} endpoint
   * @param {RetryableError} error
   */
  #leave(endpoint, error) {
    if (endpoint.mayBePlain && NOT_TLS.includes(Object(error.cause).code)) {
      endpoint.url = endpoint.url.replace('https:', 'http:')
    } else if (endpoint === this.#current) {
      this.#current = this.#endpoints[(this.#endpoints.indexOf(endpoint) + 1) % this.#endpoints.length]
    }
  }

  /** @param {Endpoint} endpoint */
  async #discover(endpoint) {
    this.#nextDiscovery = new Deadline(DISCOVERY_INTERVAL)
    const call = { route: '/v1/status', signals: [this.#closed.signal] }
    const response = await this.#attempt(endpoint, call, Math.min(this.timeout, DISCOVERY_INTERVAL))
    /** @type {{ members: { web?: string }[] }} */
    const { members } = JSON.parse(decoder.decode(await readAll(response.chunks)))
    const scheme = this.#secure || endpoint.url.startsWith('https:') ? 'https' : 'http'
    const found = members.flatMap(({ web }) => (web ? [parseAddress(`${scheme}://${web}`, this.#secure)] : []))
    this.#endpoints = [...this.#seeds, ...found.filter(({ url }) => !this.#seeds.some((seed) => seed.url === url))]
  }

  close() {
    this.#closed.abort()
    this.#adapter.close()
  }
}

/** @param {unknown} value */
const jsonBody = (value) => ({
  body: encoder.encode(JSON.stringify(value)),
  headers: { 'content-type': 'application/json' },
})

/** Gives each write an id, so that the store applies it once however often it is sent. */
class Writer {
  #transport
  // A write's number confirms the responses to all earlier ones, so writes can't overlap.
  #queue = new Queue()
  #clientId = 0
  #sequence = 0
  // The store forgets an idle id. If the first attempt with such an id got lost, its outcome would be unknown.
  #stale = new Deadline(0)

  /** @param {Transport} transport */
  constructor(transport) {
    this.#transport = transport
  }

  /**
   * Resolves to the rev of the change.
   * @param {Call} call
   * @returns {Promise<number>}
   */
  write(call) {
    return this.#queue.run((deadline) => this.#send({ ...call, deadline }), call.signals, this.#transport.timeout)
  }

  /** @param {Call} call */
  async #send(call) {
    for (;;) {
      if (this.#stale.passed) {
        const registration = { method: 'POST', route: '/v1/clients', signals: call.signals, deadline: call.deadline }
        const { client, ttl_ms: ttl } = (await this.#transport.request(registration)).json()
        this.#clientId = client
        this.#sequence = 0
        this.#stale = new Deadline(ttl / 2)
      }
      const headers = { ...call.headers, 'doozer-write-id': `${this.#clientId}-${++this.#sequence}` }
      try {
        const reply = await this.#transport.request({ ...call, headers, reportUnknown: true })
        this.#stale = new Deadline(this.#stale.duration)
        return reply.json().rev
      } catch (error) {
        // If an attempt may have been applied, the error is an UnknownOutcomeError instead.
        if (!hasCode(error, 'CLIENT_EXPIRED')) throw error
        this.#stale = new Deadline(0)
      }
    }
  }
}

// Watches

/**
 * Parses server-sent events as doozer writes them.
 * @param {AsyncIterable<Uint8Array>} chunks
 */
async function* parseEvents(chunks) {
  const streamDecoder = new TextDecoder()
  /** @type {Record<string, string>} */
  let fields = {}
  let partial = ''
  for await (const chunk of chunks) {
    const lines = streamDecoder.decode(chunk, { stream: true }).split('\n')
    lines[0] = partial + lines[0]
    partial = lines.pop() ?? ''
    for (const line of lines) {
      const colon = line.indexOf(':')
      if (colon >= 0) {
        fields[line.slice(0, colon)] = line.slice(colon + 1).trim()
        continue
      }
      if (fields.data) yield { id: fields.id, type: fields.event ?? 'changes', data: JSON.parse(fields.data) }
      fields = {}
    }
  }
}

/**
 * Yields the events of a watch, and resumes it on another node after a failure. It gives up at the timeout only if it
 * has not begun.
 * @param {Transport} transport
 * @param {string} glob
 * @param {Signals} signals
 * @param {(error: unknown) => void} report
 */
async function* watchEvents(transport, glob, signals, report) {
  const query = { glob: checkString(glob, 'glob'), snapshot: true, store: true, progress_ms: WATCH_PROGRESS }
  const retrier = transport.retrier(WATCH_SILENCE)
  let lastId = ''
  let outage = new Deadline(transport.timeout)
  for (;;) {
    throwIfAborted(signals)
    try {
      /** @type {Record<string, string>} */
      const headers = lastId ? { 'last-event-id': lastId } : {}
      const response = await retrier.attempt({ route: '/v1/watch', query, headers, signals })
      for await (const event of parseEvents(response.chunks)) {
        if (event.type === 'problem') throw errorFromProblem(event.data)
        throwIfAborted(signals)
        yield event
        lastId = event.id ?? lastId
        outage = new Deadline(transport.timeout)
        retrier.reset()
      }
      throw new RetryableError('the node ended the watch', {})
    } catch (error) {
      await retrier.recover(error, signals)
      if (!outage.passed) continue
      if (!lastId) throw retrier.unavailable()
      const cause = retrier.unavailable()
      report(new UnavailableError(`the watch of ${glob} is out of date until a node responds`, { cause }))
      outage = new Deadline(Infinity)
    }
  }
}

/**
 * Applies the events of a watch to files, and yields what each has changed.
 * @param {ReturnType<typeof watchEvents>} events
 * @param {Map<string, StoredFile>} files
 */
async function* applyEvents(events, files) {
  /** @type {Map<string, StoredFile>} */
  let incoming = new Map()
  let isFirst = true
  for await (const { type, data } of events) {
    /** @type {Map<string, StoredFile | undefined>} */
    const changes = new Map()
    if (type === 'changes') {
      for (const change of data.changes)
        changes.set(change.path, change.kind === 'del' ? undefined : StoredFile.from(change))
    } else if (type === 'snapshot') {
      if (data.first) incoming = new Map()
      for (const file of data.files) incoming.set(file.path, StoredFile.from(file))
      if (!data.last) continue
      // A later snapshot stands for changes that the history no longer has.
      for (const path of new Set([...files.keys(), ...incoming.keys()])) {
        if (!sameFile(files.get(path), incoming.get(path))) changes.set(path, incoming.get(path))
      }
      incoming = new Map()
    } else {
      continue
    }
    for (const [path, file] of changes) file ? files.set(path, file) : files.delete(path)
    if (changes.size > 0 || isFirst) yield { rev: Number(data.rev), changed: [...changes.keys()] }
    isFirst = false
  }
}

/**
 * @extends {Map<string, StoredFile>}
 * @implements {api.LiveFiles}
 */
class LiveFiles extends Map {
  #controller

  /** @param {AbortController} controller */
  constructor(controller) {
    super()
    this.#controller = controller
  }

  close() {
    this.#controller.abort()
  }

  [Symbol.dispose]() {
    this.close()
  }
}

// Sessions. docs/http-locks.md specifies the protocol.

const randomMark = () => crypto.getRandomValues(new BigUint64Array(1))[0].toString(36)

/** @type {Set<Session>} */
const openSessions = new Set()

/** @param {unknown} event */
function closeSessions(event) {
  if (Object(event).persisted) return // the browser may show the page again
  for (const session of openSessions) session.close(new LockLostError('the program exits', { code: 'CLOSED' }))
}

/**
 * Closes the session when the program exits.
 * @param {Session} session
 */
function closeOnExit(session) {
  openSessions.add(session)
  if (!nodejs) globalThis.addEventListener?.('pagehide', closeSessions)
  else if (!nodejs.listeners('beforeExit').includes(closeSessions)) nodejs.on('beforeExit', closeSessions)
}

/**
 * Returns the times that follow from a TTL. The Go package internal/timing has those of other clients.
 *
 * A holder with the default TTL must survive a leader that hangs. The other nodes leave it within 2 s, and an election
 * may take 3 s. After that, the next attempt may go to the node that hangs. So, with the node's lasts_ms:
 *
 *     2000 < attempt
 *     interval + 2000 + 3000 + attempt + 2 * retry < lasts_ms
 * @param {number} ttl
 */
const sessionTimes = (ttl) => ({
  interval: ttl / 3, // between two heartbeats
  attempt: Math.min(ttl / 4, 2500), // then the next node is tried
  retry: Math.min(ttl / 20, 250), // the longest pause between two attempts
})

/** Proves that this program is alive. Once it has ended, everything that it held is lost. */
class Session {
  #transport
  #report
  #ttl
  #times
  #id = ''
  /** Marks of the last request that succeeded, and of all requests since. */
  #marks = [randomMark()]
  #queue = new Queue()
  #deadline = new Deadline(0)
  #nextHeartbeat = new Deadline(0)
  /** @type {NodeJS.Timeout | undefined} */
  #timer
  #ended = sharedController()
  #deleted = Promise.resolve()
  #places = 0

  /**
   * @param {Transport} transport
   * @param {number} ttl
   * @param {(error: unknown) => void} report
   */
  constructor(transport, ttl, report) {
    this.#transport = transport
    this.#ttl = ttl
    this.#times = sessionTimes(ttl)
    this.#report = report
  }

  /** @param {AbortSignal} signal */
  async open(signal) {
    const who = nodejs ? nodejs.argv[1]?.split(/[/\\]/).pop() : globalThis.location?.pathname.slice(0, 200)
    const host = nodejs?.getBuiltinModule('node:os').hostname()
    const body = jsonBody({ ttl_ms: this.#ttl, mark: this.#marks[0], who, host })
    const sent = now()
    const reply = (
      await this.#transport.request({ method: 'POST', route: '/v1/sessions', ...body, signals: [signal] })
    ).json()
    this.#id = reply.session
    closeOnExit(this)
    this.#renew(sent, reply.lasts_ms)
    return this
  }

  /** Aborts with a LockLostError when the session ends. */
  get signal() {
    return this.#ended.signal
  }

  /** Checks the clock, because a timer may be overdue. */
  get alive() {
    if (!this.signal.aborted && this.#deadline.passed) this.lose(new Error('no node confirmed a heartbeat in time'))
    return !this.signal.aborted
  }

  /** Returns a number for a new place in a queue or service. */
  nextPlace() {
    return ++this.#places
  }

  /**
   * Sends a request that changes something, after all earlier ones. It is repeated while the session is alive.
   * So a release always follows its acquisition, and is never given up.
   * @param {'PUT' | 'DELETE'} method
   * @param {string} route
   * @param {object} [fields]
   */
  change(method, route, fields) {
    return this.#queue.run(async () => {
      if (this.#marks.length > MAX_MARKS) await this.#send('PUT', `/v1/sessions/${this.#id}`)
      return this.#send(method, route, { ...fields, session: this.#id })
    })
  }

  /**
   * @param {'PUT' | 'DELETE'} method
   * @param {string} route
   * @param {object} [fields]
   */
  async #send(method, route, fields) {
    const [mark, after] = [randomMark(), this.#marks]
    this.#marks = [...after, mark]
    const all = { ...fields, mark, after }
    const sent = now() // a retry may return the result of the first attempt
    const reply = await this.#request({
      method,
      route,
      ...(method === 'PUT' ? jsonBody(all) : { query: all }),
      signals: [],
      deadline: new Deadline(Infinity),
      times: this.#times,
    })
    this.#marks = [mark]
    this.#renew(sent, reply.lasts_ms)
    return reply
  }

  /**
   * Waits until a place holds its lock.
   * @param {string} route
   * @param {number} place
   * @param {number} duration
   * @param {Signals} signals
   */
  poll(route, place, duration, signals) {
    const query = { session: this.#id, place, wait_ms: Math.ceil(duration) }
    const deadline = new Deadline(duration + this.#transport.timeout)
    return this.#request({ route, query, signals, deadline, patience: duration + ATTEMPT_TIMEOUT })
  }

  /** @param {Call} call */
  async #request(call) {
    try {
      const reply = await this.#transport.request({ ...call, signals: [this.signal, ...call.signals] })
      if (this.alive) return reply.json()
    } catch (error) {
      if (!(error instanceof NotFoundError && error.path === `/session/${this.#id}`)) throw error
      this.lose(error)
    }
    throw this.signal.reason
  }

  /**
   * @param {ReturnType<typeof now>} sent
   * @param {number} lasts
   */
  #renew(sent, lasts) {
    this.#deadline = new Deadline(lasts, sent)
    this.#nextHeartbeat = new Deadline(this.#times.interval, sent)
    this.#tick()
  }

  #tick() {
    clearTimeout(this.#timer)
    if (!this.alive) return
    // A pending request is a heartbeat already.
    if (this.#nextHeartbeat.passed && this.#queue.size === 0) {
      this.#queue.run(() => this.#send('PUT', `/v1/sessions/${this.#id}`)).catch((error) => this.lose(error))
    }
    // Timers stand still while the machine is suspended, so none may be long.
    const delay = Math.min(this.#deadline.remaining, this.#nextHeartbeat.remaining || this.#times.retry, 1000)
    this.#timer = setTimeout(() => this.#tick(), Math.ceil(delay))
    this.#timer.unref?.()
  }

  /** @param {Error} cause */
  lose(cause) {
    if (this.signal.aborted) return
    const code = cause instanceof DoozerError ? cause.code : ''
    const error = new LockLostError(`the session has ended, and its locks are lost: ${cause.message}`, { code, cause })
    this.close(error)
    this.#report(error)
  }

  /**
   * Ends the session, and deletes it so that others need not wait for its TTL.
   * @param {LockLostError} reason
   */
  close(reason) {
    if (this.signal.aborted) return this.#deleted
    clearTimeout(this.#timer)
    openSessions.delete(this)
    this.#ended.abort(reason)
    const deadline = new Deadline(Math.min(this.#transport.timeout, this.#ttl))
    const call = { method: 'DELETE', route: `/v1/sessions/${this.#id}`, signals: [], deadline }
    return (this.#deleted = this.#transport.request(call).then(noop, noop)) // otherwise it expires
  }
}

/** A position of a session in the queue of a lock, or an instance of a service. */
class Place {
  #route
  #number
  #confirmed = false

  /**
   * @param {Session} session
   * @param {string} route
   */
  constructor(session, route) {
    this.session = session
    this.#route = route
    this.#number = session.nextPlace()
  }

  /** @param {object} fields */
  async take(fields) {
    const reply = await this.session.change('PUT', this.#route, { ...fields, place: this.#number })
    this.#confirmed = true
    return reply
  }

  /**
   * @param {number} duration
   * @param {Signals} signals
   */
  poll(duration, signals) {
    return this.session.poll(this.#route, this.#number, duration, signals)
  }

  /** Settles when the place is gone or the session has ended. It never rejects. */
  async leave() {
    try {
      await this.session.change('DELETE', this.#route, { place: this.#number })
    } catch (error) {
      // Only the end of the session can free the place now.
      if (this.#confirmed) this.session.lose(/** @type {Error} */ (error))
    }
  }
}

// Locks and services

/**
 * What locks and registrations need from their client.
 * @typedef {object} Owner
 * @property {() => Promise<Session>} session resolves to the current session, which it opens if necessary
 * @property {(transaction: api.Transaction, options?: api.UpdateOptions) => Promise<number>} txn
 * @property {(error: unknown) => void} report
 * @property {AbortSignal} closed
 * @property {number} timeout
 */

/**
 * Waits until a place is gone, but leaves it to the background during an outage.
 * @param {Place} place
 * @param {Owner} owner
 */
const leavePlace = (place, owner) => waitFor(place.leave(), [], owner.timeout).catch(noop)

/** @implements {api.Lock} */
class Lock {
  #owner
  #place
  #path
  #controller = sharedController()
  #stopListening
  #released = false

  /**
   * @param {Owner} owner
   * @param {string} name
   * @param {Place} place
   * @param {{ token: number, path: string }} entry
   */
  constructor(owner, name, place, { token, path }) {
    this.name = name
    this.token = token
    this.#owner = owner
    this.#place = place
    this.#path = path
    this.#stopListening = onAbort([place.session.signal], (reason) => this.#controller.abort(reason))
  }

  /**
   * Joins the queue and waits. After a lost session it joins again, at the end.
   * @param {Owner} owner
   * @param {string} name
   * @param {object} fields
   * @param {api.LeadOptions} options
   */
  static async acquire(owner, name, fields, { wait = Infinity, signal }) {
    if (typeof wait !== 'number' || !(wait >= 0)) throw new TypeError(`wait must be milliseconds from 0, not ${wait}`)
    const [route, deadline, signals] = [nameRoute('locks', name), new Deadline(wait), [signal, owner.closed]]
    const lastTry = new Deadline(wait + owner.timeout)
    for (let hasQueued = false; ;) {
      throwIfAborted(signals)
      let place
      try {
        place = new Place(await waitFor(owner.session(), signals), route)
        let entry = await waitFor(place.take(fields), signals, owner.timeout)
        hasQueued = true
        while (!entry.held) {
          if (deadline.passed) throw new BusyError(`the lock ${name} is held by another client`)
          entry = await place.poll(Math.min(deadline.remaining, LOCK_POLL), signals).catch((error) => {
            if (error instanceof UnavailableError && !deadline.passed) return { held: false }
            throw error
          })
        }
        return new Lock(owner, name, place, entry)
      } catch (error) {
        if (place && error instanceof BusyError) await leavePlace(place, owner)
        else place?.leave()
        throwIfAborted(signals)
        const lostPlace = error instanceof LockLostError || (error instanceof NotFoundError && error.path)
        const mayWait = hasQueued && error instanceof UnavailableError && !deadline.passed
        if ((!lostPlace && !mayWait) || lastTry.passed) throw error
        await sleep(backoff(0), signals)
      }
    }
  }

  get signal() {
    return this.#controller.signal
  }

  get held() {
    return this.#place.session.alive && !this.signal.aborted
  }

  /** @type {api.Lock['set']} */
  async set(path, value, options = {}) {
    const rev = requiredRev(options)
    const unchanged = rev === undefined ? {} : { [path]: rev }
    const { message, signal } = options
    return this.txn({ set: { [checkString(path, 'path')]: value }, unchanged }, { message, signal })
  }

  /** @type {api.Lock['txn']} */
  async txn(transaction, options) {
    if (!this.held) throw this.#released ? new LockLostError(`the lock ${this.name} was released`) : this.signal.reason
    const { unchanged = {} } = checkOptions(transaction, ['set', 'delete', 'unchanged'])
    const fenced = Object.fromEntries([[this.#path, this.token], ...entriesOf(unchanged)])
    try {
      return await this.#owner.txn({ ...transaction, unchanged: fenced }, options)
    } catch (cause) {
      if (!(cause instanceof ConflictError && cause.path === this.#path)) throw cause
      const error = new LockLostError(`the lock ${this.name} is lost, so the store rejected the write`, { cause })
      this.#controller.abort(error)
      throw error
    }
  }

  async release() {
    if (this.#released) return
    const loss = this.held ? undefined : this.signal.reason
    this.#released = true
    this.#stopListening()
    this.#controller.abort()
    await leavePlace(this.#place, this.#owner)
    if (loss) throw loss
    // The response to the release may be the first sign that the session had expired.
    const { reason } = this.#place.session.signal
    if (hasCode(reason, 'NOENT')) throw reason
  }

  [Symbol.asyncDispose]() {
    return this.release()
  }
}

/**
 * Calls the callback with a lock and then releases it.
 * @param {Lock} lock
 * @param {(lock: Lock) => unknown} callback
 */
async function hold(lock, callback) {
  // The callback may only wait for the signal, which does not keep Node.js running.
  const keepAlive = setInterval(noop, MAX_TIMER)
  try {
    const result = await callback(lock)
    await lock.release()
    return result
  } finally {
    clearInterval(keepAlive)
    await lock.release().catch(noop) // the callback's error says more
  }
}

/** @implements {api.Registration} */
class Registration {
  #owner
  #route
  #fields
  #left = new AbortController()
  /** @type {Place | undefined} */
  #place
  #stopListening = noop

  /**
   * @param {Owner} owner
   * @param {string} name
   * @param {object} fields
   */
  constructor(owner, name, fields) {
    this.#owner = owner
    this.#route = nameRoute('services', name)
    this.#fields = fields
  }

  /** @param {AbortSignal} [signal] */
  async join(signal) {
    const signals = [signal, this.#left.signal, this.#owner.closed]
    for (;;) {
      throwIfAborted(signals)
      const place = new Place(await waitFor(this.#owner.session(), signals), this.#route)
      try {
        this.#place = place
        await waitFor(place.take(this.#fields), signals, this.#owner.timeout)
        this.#stopListening = onAbort([place.session.signal], (reason) => hasCode(reason, 'CLOSED') || this.#rejoin())
        return this
      } catch (error) {
        place.leave()
        if (!(error instanceof LockLostError)) throw error
        await sleep(backoff(0), signals)
      }
    }
  }

  async #rejoin() {
    const signals = [this.#left.signal, this.#owner.closed]
    while (!signals.some((signal) => signal.aborted)) {
      try {
        await this.join()
        return
      } catch (error) {
        if (!signals.some((signal) => signal.aborted)) this.#owner.report(error)
        await sleep(RECOVERY_DELAY, signals, { ref: false }).catch(noop)
      }
    }
  }

  async leave() {
    if (this.#left.signal.aborted) return
    this.#left.abort()
    this.#stopListening()
    if (this.#place) await leavePlace(this.#place, this.#owner)
  }

  [Symbol.asyncDispose]() {
    return this.leave()
  }
}

// Client

/** @implements {api.Client} */
export class Client {
  #transport
  #writer
  #ttl
  #onError
  /** @type {Owner} */
  #owner
  #closed = sharedController()
  /**
   * Updates of one file take turns, because they would only conflict.
   * @type {Map<string, Queue>}
   */
  #updates = new Map()
  /** @type {Session | undefined} */
  #session
  /** @type {Promise<Session> | undefined} */
  #opening

  /**
   * @param {unknown} [uri]
   * @param {api.ClientOptions} [options]
   */
  constructor(uri, options) {
    if (!options && Object.prototype.toString.call(uri) === '[object Object]') [uri, options] = [undefined, Object(uri)]
    options = checkOptions(options ?? {}, ['key', 'token', 'ca', 'timeout', 'ttl', 'discover', 'onError', 'fetch'])
    const timeout = checkInteger(options.timeout ?? DEFAULT_TIMEOUT, 'timeout (milliseconds)', 1, MAX_TIMER)
    this.#ttl = checkInteger(options.ttl ?? DEFAULT_TTL, 'ttl (milliseconds)', 1000, 3_600_000)
    this.#onError = options.onError ?? ((error) => console.warn('doozer:', error))
    this.#transport = new Transport(uri, { ...options, timeout })
    this.#writer = new Writer(this.#transport)
    this.#owner = {
      session: () => this.#currentSession(),
      txn: (transaction, options) => this.txn(transaction, options),
      report: (error) => queueMicrotask(() => this.#onError(error)),
      closed: this.#closed.signal,
      timeout,
    }
  }

  /**
   * @param {api.Abortable} options
   * @returns {Signals}
   */
  #signals({ signal }) {
    return [signal, this.#closed.signal]
  }

  /** @type {api.Client['get']} */
  async get(path, options = {}) {
    const { rev } = checkOptions(options, ['rev', 'signal'])
    return this.#get(path, { query: { rev }, signals: this.#signals(options) })
  }

  /**
   * @param {string} path
   * @param {Omit<Call, 'route'>} call
   */
  async #get(path, call) {
    try {
      const { body, etag } = await this.#transport.request({ ...call, route: fileRoute(path) })
      const rev = Number(etag?.match(/^(?:W\/)?"(\d+)/)?.[1])
      if (!rev) throw new DoozerError(`${path}: the response has no rev in its ETag: check the address and proxy`)
      return new StoredFile(path, rev, body)
    } catch (error) {
      if (error instanceof NotFoundError) return null
      throw error
    }
  }

  /** @type {api.Client['list']} */
  async list(glob, options = {}) {
    const query = { glob: checkString(glob, 'glob'), values: true, rev: checkOptions(options, ['rev', 'signal']).rev }
    const reply = await this.#transport.request({ route: '/v1/list', query, signals: this.#signals(options) })
    /** @type {FileJSON[]} */
    const files = reply.json().files
    return new Map(files.map((file) => [file.path, StoredFile.from(file)]))
  }

  /** @type {api.Client['set']} */
  async set(path, value, options = {}) {
    return this.#writeFile('PUT', path, toBytes(value), options)
  }

  /** @type {api.Client['delete']} */
  async delete(path, options = {}) {
    return this.#writeFile('DELETE', path, undefined, options)
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {Call['body']} body
   * @param {api.WriteOptions} options
   */
  #writeFile(method, path, body, options) {
    const rev = requiredRev(options)
    /** @type {Record<string, string>} */
    const headers = rev === undefined ? {} : rev === 0 ? { 'if-none-match': '*' } : { 'if-match': `"${rev}"` }
    const query = { message: options.message }
    return this.#writer.write({ method, route: fileRoute(path), query, headers, body, signals: this.#signals(options) })
  }

  /** @type {api.Client['update']} */
  async update(path, change, options = {}) {
    const signals = this.#signals(checkOptions(options, ['message', 'signal']))
    const queue = this.#updates.get(path) ?? new Queue()
    this.#updates.set(path, queue)
    /** @param {Deadline} deadline */
    const task = async (deadline) => {
      for (let conflicts = 0; ; conflicts++) {
        const file = await this.#get(path, { signals, deadline: conflicts === 0 ? deadline : undefined })
        const value = await change(file)
        try {
          return await this.set(path, value, { ...options, ifRev: file?.rev ?? 0 })
        } catch (error) {
          if (!(error instanceof ConflictError) || deadline.passed) throw error
        }
        await sleep(backoff(conflicts), signals)
      }
    }
    return queue.run(task, signals, this.#transport.timeout).finally(() => {
      if (queue.size === 0 && this.#updates.get(path) === queue) this.#updates.delete(path)
    })
  }

  /** @type {api.Client['txn']} */
  async txn(transaction, options = {}) {
    const {
      set = {},
      delete: deletions = [],
      unchanged = {},
    } = checkOptions(transaction, ['set', 'delete', 'unchanged'])
    const { message } = checkOptions(options, ['message', 'signal'])
    if (!Array.isArray(deletions)) throw new TypeError('delete must be an array of paths')
    const conditions = entriesOf(unchanged).map(([path, rev]) =>
      checkInteger(rev, `the rev of ${path} (0 for a missing file)`) === 0 ? { path, missing: true } : { path, rev },
    )
    const changes = [
      ...deletions.map((path) => ({ del: path })),
      ...entriesOf(set).map(([path, value]) => ({ set: path, value_base64: toBase64(toBytes(value)) })),
    ]
    const body = jsonBody({ if: conditions, do: changes, message })
    return this.#writer.write({ method: 'POST', route: '/v1/txn', ...body, signals: this.#signals(options) })
  }

  /** @type {api.Client['watch']} */
  async *watch(glob, options = {}) {
    const signals = this.#signals(checkOptions(options, ['signal']))
    const files = new Map()
    for await (const step of applyEvents(watchEvents(this.#transport, glob, signals, this.#owner.report), files)) {
      yield { ...step, files: new Map(files) }
    }
  }

  /** @type {api.Client['follow']} */
  async follow(glob, options = {}) {
    const { onChange } = checkOptions(options, ['onChange', 'signal'])
    const { report } = this.#owner
    const controller = new AbortController()
    const signals = [controller.signal, ...this.#signals(options)]
    const isClosed = () => signals.some((signal) => signal?.aborted)
    const files = new LiveFiles(controller)
    const start = () => applyEvents(watchEvents(this.#transport, glob, signals, report), files)
    /** @param {Omit<api.Snapshot, 'files'>} step */
    const notify = async (step) => onChange?.({ ...step, files: new Map(files) })

    let steps = start()
    const first = await steps.next()
    const keepUp = async () => {
      if (first.value) await notify(first.value).catch(report)
      // Even an error such as a missing permission may be corrected later.
      for (; !isClosed(); steps = start()) {
        try {
          for await (const step of steps) if (step.changed.length > 0) await notify(step).catch(report)
        } catch (error) {
          if (!isClosed()) report(error)
          await sleep(this.#transport.timeout, signals).catch(noop)
        }
      }
    }
    keepUp()
    return files
  }

  /**
   * @param {string} name
   * @param {any[]} rest
   * @returns {Promise<any>}
   */
  async lock(name, ...rest) {
    const [options = {}, callback] = typeof rest[0] === 'function' ? [{}, rest[0]] : rest
    const { mode, limit, why } = checkOptions(options, ['mode', 'limit', 'why', 'wait', 'signal'])
    if (![undefined, 'read', 'write'].includes(mode)) throw new TypeError(`mode must be read or write, not ${mode}`)
    if (limit !== undefined) checkInteger(limit, 'limit', 1)
    const lock = await Lock.acquire(this.#owner, name, { mode, limit, why }, options)
    return callback ? hold(lock, callback) : lock
  }

  /**
   * @param {string} name
   * @param {string} value
   * @param {any[]} rest
   * @returns {Promise<any>}
   */
  async lead(name, value, ...rest) {
    const [options = {}, callback] = typeof rest[0] === 'function' ? [{}, rest[0]] : rest
    const fields = { mode: 'election', value: checkString(value, 'value') }
    const lock = await Lock.acquire(this.#owner, name, fields, checkOptions(options, ['wait', 'signal']))
    return callback ? hold(lock, callback) : lock
  }

  /** @type {api.Client['leader']} */
  async leader(name, options = {}) {
    const file = await this.get(`/lock/${checkString(name, 'name')}/val`, checkOptions(options, ['signal']))
    return file && (Object(file.json()).value ?? '')
  }

  /** @type {api.Client['join']} */
  async join(name, addr, options = {}) {
    const { meta, signal } = checkOptions(options, ['meta', 'signal'])
    return new Registration(this.#owner, name, { addr: checkString(addr, 'addr'), meta: { ...meta } }).join(signal)
  }

  /** @type {api.Client['members']} */
  async members(name, options = {}) {
    const signals = this.#signals(checkOptions(options, ['signal']))
    /** @type {{ instances: { addr: string, meta?: Record<string, string> }[] }} */
    const { instances } = (await this.#transport.request({ route: nameRoute('services', name), signals })).json()
    return instances.map(({ addr, meta = {} }) => ({ addr, meta }))
  }

  async #currentSession() {
    if (this.#session?.alive) return this.#session
    this.#opening ??= new Session(this.#transport, this.#ttl, this.#owner.report)
      .open(this.#closed.signal)
      .then((session) => (this.#session = session))
      .finally(() => (this.#opening = undefined))
    return this.#opening
  }

  async close() {
    this.#closed.abort(new DoozerError('the client is closed', { code: 'CLOSED' }))
    if (this.#opening) await this.#opening.catch(noop)
    await this.#session?.close(new LockLostError('the client was closed, which released its locks', { code: 'CLOSED' }))
    this.#transport.close()
  }

  [Symbol.asyncDispose]() {
    return this.close()
  }
}

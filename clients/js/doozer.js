// Code generated from clients/js/src by "make js". DO NOT EDIT.

// The JavaScript client of doozer, for Node.js and browsers. MIT license.
// doozer.d.ts documents the API. Guide: https://github.com/doozer-store/doozer/blob/main/docs/javascript.md

// The errors of the client, and their relation to the responses of a node.

export class DoozerError extends Error {
  name = 'DoozerError'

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

class RetryableError extends Error {
  constructor(message, { rejected = false, timedOut = false, delay, cause }) {
    super(message, cause === undefined ? {} : { cause })
    this.rejected = rejected
    this.timedOut = timedOut
    this.delay = delay
  }
}

const ERROR_CLASSES = { 403: DeniedError, 404: NotFoundError, 412: ConflictError, 421: DeniedError }

function errorFromProblem({ status, code, detail, path, rev, retry_ms: delay }) {
  const error = new (ERROR_CLASSES[status] ?? DoozerError)(detail, { code, path, rev })
  if (status !== 429 && status < 500) return error
  return new RetryableError(detail, { rejected: status === 429 || status === 503, delay, cause: error })
}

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

const hasCode = (error, code) => error instanceof DoozerError && error.code === code

// Checks of arguments, and the routes for paths and names.

function checkString(value, name) {
  if (typeof value !== 'string') throw new TypeError(`${name} must be a string, not ${typeof value}`)
  return value
}

function checkInteger(value, name, min = 0, max = Number.MAX_SAFE_INTEGER) {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`
  throw new TypeError(`${name} must be an integer ${range}, not ${typeof value === 'string' ? `"${value}"` : value}`)
}

function checkOptions(options, known) {
  const expected = `an object with ${known.join(', ')}`
  if (Object.prototype.toString.call(options) !== '[object Object]') throw new TypeError(`expected ${expected}`)
  const unknown = Object.keys(options).find((name) => !known.some((option) => option === name))
  if (unknown) throw new TypeError(`unknown option ${unknown}: expected ${expected}`)
  return options
}

const entriesOf = (record) => (record instanceof Map ? [...record] : Object.entries(record))

function encodePath(path) {
  const names = path.split('/')
  if (names.includes('.') || names.includes('..') || /\p{Surrogate}/u.test(path)) {
    const message = `${JSON.stringify(path)}: bad path: a name can't be ".", ".." or invalid Unicode`
    throw new DoozerError(message, { code: 'BAD_PATH', path })
  }
  return names.map(encodeURIComponent).join('/')
}

function fileRoute(path) {
  if (checkString(path, 'path').startsWith('/')) return `/v1/files${encodePath(path)}`
  throw new DoozerError(`${JSON.stringify(path)}: bad path: it must begin with a slash`, { code: 'BAD_PATH', path })
}

const nameRoute = (kind, name) => `/v1/${kind}/${encodePath(checkString(name, 'name'))}`

function requiredRev(options) {
  checkOptions(options, ['ifRev', 'message', 'signal'])
  return 'ifRev' in options ? checkInteger(options.ifRev, 'ifRev (0 for a missing file)') : undefined
}

// Files and their values.

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

class StoredFile {
  constructor(path, rev, value) {
    this.path = path
    this.rev = rev
    this.value = value
  }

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

const sameFile = (a, b) =>
  a && b && a.rev === b.rev && a.value.length === b.value.length && a.value.every((byte, i) => byte === b.value[i])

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

function toBase64(bytes) {
  let binary = ''
  for (let i = 0; i < bytes.length; i += 8192) binary += String.fromCharCode(...bytes.subarray(i, i + 8192))
  return btoa(binary)
}

// What differs between Node.js and browsers.

// Bundlers and browsers don't see modules that are loaded in this way.
const nodejs = typeof globalThis.process?.getBuiltinModule === 'function' ? globalThis.process : undefined

// Deadlines, waits and cancellation. All times are in milliseconds.

const MAX_TIMER = 2 ** 31 - 1 // setTimeout fires at once beyond this

const now = () => ({ monotonic: performance.now(), wall: Date.now() })

class Deadline {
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

function sharedController() {
  const controller = new AbortController()
  nodejs?.getBuiltinModule('node:events').setMaxListeners(0, controller.signal)
  return controller
}

function throwIfAborted(signals) {
  for (const signal of signals) signal?.throwIfAborted()
}

function onAbort(signals, listener) {
  const check = () => {
    const aborted = signals.find((signal) => signal?.aborted)
    if (aborted) listener(aborted.reason)
  }
  for (const signal of signals) signal?.addEventListener('abort', check)
  check()
  return () => signals.forEach((signal) => signal?.removeEventListener('abort', check))
}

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

async function sleep(duration, signals, { ref = true } = {}) {
  let timer
  const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, duration)))
  if (!ref) timer?.unref?.()
  await waitFor(elapsed, signals).finally(() => clearTimeout(timer))
}

const backoff = (failures) => Math.min(20 * 1.3 ** failures, 500) * (0.5 + Math.random())

// What locks and registrations have in common.

class Place {
  #route
  #number
  #confirmed = false

  constructor(session, route) {
    this.session = session
    this.#route = route
    this.#number = session.nextPlace()
  }

  async take(fields) {
    const reply = await this.session.change('PUT', this.#route, { ...fields, place: this.#number })
    this.#confirmed = true
    return reply
  }

  poll(duration, signals) {
    return this.session.poll(this.#route, this.#number, duration, signals)
  }

  async leave() {
    try {
      await this.session.change('DELETE', this.#route, { place: this.#number })
    } catch (error) {
      // Only the end of the session can free the place now.
      if (this.#confirmed) this.session.lose(/** @type {Error} */ (error))
    }
  }
}

const leavePlace = (place, owner) => waitFor(place.leave(), [], owner.timeout).catch(noop)

// Locks and elections.

const LOCK_POLL = 5000 // how long a node holds a waiter's request; this bounds the delay that a hanging node causes

class Lock {
  #owner
  #place
  #path
  #controller = sharedController()
  #stopListening
  #released = false

  constructor(owner, name, place, { token, path }) {
    this.name = name
    this.token = token
    this.#owner = owner
    this.#place = place
    this.#path = path
    this.#stopListening = onAbort([place.session.signal], (reason) => this.#controller.abort(reason))
  }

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

  async set(path, value, options = {}) {
    const rev = requiredRev(options)
    const unchanged = rev === undefined ? {} : { [path]: rev }
    const { message, signal } = options
    return this.txn({ set: { [checkString(path, 'path')]: value }, unchanged }, { message, signal })
  }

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

// Queues, in which the calls of one client take turns.

class Queue {
  #tail = Promise.resolve()
  #lastSuccess = now()
  size = 0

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

// Instances of services.

const RECOVERY_DELAY = 1000 // before background work starts again after an error

class Registration {
  #owner
  #route
  #fields
  #left = new AbortController()
  #place
  #stopListening = noop

  constructor(owner, name, fields) {
    this.#owner = owner
    this.#route = nameRoute('services', name)
    this.#fields = fields
  }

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

// Key files, and TLS connections that use them. Node.js only.

const isFile = (path) => nodejs?.getBuiltinModule('node:fs').statSync(path, { throwIfNoEntry: false })?.isFile()

function readPem(path) {
  if (path.includes('-----BEGIN')) throw new TypeError("this is the content of a key file: pass the file's path")
  const text = nodejs?.getBuiltinModule('node:fs').readFileSync(path, 'utf8') ?? ''
  if (!text.includes('-----BEGIN')) throw new TypeError(`${path} is not a key file or certificate`)
  return text.replace(/^\ufeff/, '')
}

function readCredentials({ key, ca }) {
  if (!key) return ca ? { ca: readPem(ca) } : {}
  const isDirectory = !key.includes('-----BEGIN') && nodejs?.getBuiltinModule('node:fs').statSync(key).isDirectory()
  const part = (/** @type {string} */ name) => readPem(isDirectory ? `${key}/${name}` : key)
  return { ca: ca ? readPem(ca) : part('ca.crt'), cert: part('tls.crt'), key: part('tls.key') }
}

function settingIn(key, name) {
  const header = isFile(key) ? readPem(key).split('-----BEGIN')[0] : ''
  return header.match(new RegExp(`^${name}\\s+(\\S+)`, 'm'))?.[1]
}

function tlsAgent(nodejs, paths) {
  const https = nodejs.getBuiltinModule('node:https')
  const tls = nodejs.getBuiltinModule('node:tls')
  const load = (known) => {
    const options = readCredentials(paths)
    const text = JSON.stringify(options)
    return text === known?.text ? known : { text, secureContext: tls.createSecureContext(options) }
  }
  let newest = load()
  let trusted = newest // the last files that accepted a node
  let renewed = newest // no connection has older files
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

// Single HTTP requests, with node:http or with fetch.

function fetchAdapter(fetch) {
  const fail = (cause) => {
    throw cause instanceof TypeError ? new RetryableError(cause.message, { cause }) : cause
  }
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

function nodeAdapter(nodejs, paths) {
  const http = nodejs.getBuiltinModule('node:http')
  const plain = new http.Agent({ keepAlive: true })
  let secure = paths.key || paths.ca ? tlsAgent(nodejs, paths) : undefined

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

// The addresses of nodes, from a URI or a key file.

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

function defaultUri() {
  if (!nodejs) {
    if (globalThis.location) return globalThis.location.origin
    throw new TypeError('pass the URL of a node, or use Node.js 20.16 or later')
  }
  const key = `${nodejs.getBuiltinModule('node:os').homedir()}/.config/doozer/key`
  return nodejs.env.DOOZER_URI || (isFile(key) ? key : '127.0.0.1')
}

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

function addressesIn(key) {
  const setting = (/** @type {string} */ name) => settingIn(key, name)?.split(',')
  // In the file of a node, web is the address on which that node listens.
  const web = setting('name') ? undefined : setting('web')
  return web ?? setting('nodes')?.map((address) => address.replace(/:\d+$/, '')) ?? []
}

// Requests to a cluster.

const ATTEMPT_TIMEOUT = 2000 // then the next node is tried

const DISCOVERY_INTERVAL = 30_000

// Codes of Node.js for a handshake with a port that has no TLS.
const NOT_TLS = ['EPROTO', 'ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG']

class Transport {
  #adapter
  #secure
  #seeds
  #endpoints
  #current
  #headers = {}
  #nextDiscovery
  #closed = sharedController()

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

  retrier(patience, times) {
    let [endpoint, failures, timeouts] = [this.#current, 0, 0]
    let last
    let where = ''
    const { key } = this.#adapter
    let generation = 0
    return {
      attempt: (call) => {
        endpoint = this.#current
        generation = key?.generation ?? 0
        // If all nodes time out, they may be slow rather than dead.
        const limit = times?.attempt ?? patience * 2 ** Math.min(timeouts / this.#endpoints.length, 4)
        return this.#attempt(endpoint, call, limit)
      },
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

  async #attempt(endpoint, { route, method = 'GET', query = {}, headers, body, signals, deadline }, patience) {
    const params = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, `${value}`]]))
    const url = endpoint.url + route + (params.length > 0 ? `?${new URLSearchParams(params)}` : '')
    const controller = new AbortController()
    const { signal } = controller
    const stopListening = onAbort(signals, () => controller.abort())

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

  #leave(endpoint, error) {
    if (endpoint.mayBePlain && NOT_TLS.includes(Object(error.cause).code)) {
      endpoint.url = endpoint.url.replace('https:', 'http:')
    } else if (endpoint === this.#current) {
      this.#current = this.#endpoints[(this.#endpoints.indexOf(endpoint) + 1) % this.#endpoints.length]
    }
  }

  async #discover(endpoint) {
    this.#nextDiscovery = new Deadline(DISCOVERY_INTERVAL)
    const call = { route: '/v1/status', signals: [this.#closed.signal] }
    const response = await this.#attempt(endpoint, call, Math.min(this.timeout, DISCOVERY_INTERVAL))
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

const jsonBody = (value) => ({
  body: encoder.encode(JSON.stringify(value)),
  headers: { 'content-type': 'application/json' },
})

// Sessions, which own locks and registrations. docs/http-locks.md specifies the protocol.

const MAX_MARKS = 16 // unconfirmed requests of a session that fit into a URL

const randomMark = () => crypto.getRandomValues(new BigUint64Array(1))[0].toString(36)

const openSessions = new Set()

function closeSessions(event) {
  if (Object(event).persisted) return // the browser may show the page again
  for (const session of openSessions) session.close(new LockLostError('the program exits', { code: 'CLOSED' }))
}

function closeOnExit(session) {
  openSessions.add(session)
  if (!nodejs) globalThis.addEventListener?.('pagehide', closeSessions)
  else if (!nodejs.listeners('beforeExit').includes(closeSessions)) nodejs.on('beforeExit', closeSessions)
}

const sessionTimes = (ttl) => ({
  interval: ttl / 3, // between two heartbeats
  attempt: Math.min(ttl / 4, 2500), // then the next node is tried
  retry: Math.min(ttl / 20, 250), // the longest pause between two attempts
})

class Session {
  #transport
  #report
  #ttl
  #times
  #id = ''
  #marks = [randomMark()]
  #queue = new Queue()
  #deadline = new Deadline(0)
  #nextHeartbeat = new Deadline(0)
  #timer
  #ended = sharedController()
  #deleted = Promise.resolve()
  #places = 0

  constructor(transport, ttl, report) {
    this.#transport = transport
    this.#ttl = ttl
    this.#times = sessionTimes(ttl)
    this.#report = report
  }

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

  get signal() {
    return this.#ended.signal
  }

  get alive() {
    if (!this.signal.aborted && this.#deadline.passed) this.lose(new Error('no node confirmed a heartbeat in time'))
    return !this.signal.aborted
  }

  nextPlace() {
    return ++this.#places
  }

  change(method, route, fields) {
    return this.#queue.run(async () => {
      if (this.#marks.length > MAX_MARKS) await this.#send('PUT', `/v1/sessions/${this.#id}`)
      return this.#send(method, route, { ...fields, session: this.#id })
    })
  }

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

  poll(route, place, duration, signals) {
    const query = { session: this.#id, place, wait_ms: Math.ceil(duration) }
    const deadline = new Deadline(duration + this.#transport.timeout)
    return this.#request({ route, query, signals, deadline, patience: duration + ATTEMPT_TIMEOUT })
  }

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

  lose(cause) {
    if (this.signal.aborted) return
    const code = cause instanceof DoozerError ? cause.code : ''
    const error = new LockLostError(`the session has ended, and its locks are lost: ${cause.message}`, { code, cause })
    this.close(error)
    this.#report(error)
  }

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

// Watches.

const WATCH_PROGRESS = 1000 // how often a node confirms that a watch is alive
const WATCH_SILENCE = 3000 // then the watch moves to the next node

async function* parseEvents(chunks) {
  const streamDecoder = new TextDecoder()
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

async function* watchEvents(transport, glob, signals, report) {
  const query = { glob: checkString(glob, 'glob'), snapshot: true, store: true, progress_ms: WATCH_PROGRESS }
  const retrier = transport.retrier(WATCH_SILENCE)
  let lastId = ''
  let outage = new Deadline(transport.timeout)
  for (;;) {
    throwIfAborted(signals)
    try {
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

async function* applyEvents(events, files) {
  let incoming = new Map()
  let isFirst = true
  for await (const { type, data } of events) {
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

class LiveFiles extends Map {
  #controller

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

// Writes that are applied once.

class Writer {
  #transport
  // A write's number confirms the responses to all earlier ones, so writes can't overlap.
  #queue = new Queue()
  #clientId = 0
  #sequence = 0
  // The store forgets an idle id. If the first attempt with such an id got lost, its outcome would be unknown.
  #stale = new Deadline(0)

  constructor(transport) {
    this.#transport = transport
  }

  write(call) {
    return this.#queue.run((deadline) => this.#send({ ...call, deadline }), call.signals, this.#transport.timeout)
  }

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

// The calls of the API.

const DEFAULT_TIMEOUT = 10_000
const DEFAULT_TTL = 15_000

export class Client {
  #transport
  #writer
  #ttl
  #onError
  #owner
  #closed = sharedController()
  #updates = new Map()
  #session
  #opening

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

  #signals({ signal }) {
    return [signal, this.#closed.signal]
  }

  async get(path, options = {}) {
    const { rev } = checkOptions(options, ['rev', 'signal'])
    return this.#get(path, { query: { rev }, signals: this.#signals(options) })
  }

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

  async list(glob, options = {}) {
    const query = { glob: checkString(glob, 'glob'), values: true, rev: checkOptions(options, ['rev', 'signal']).rev }
    const reply = await this.#transport.request({ route: '/v1/list', query, signals: this.#signals(options) })
    const files = reply.json().files
    return new Map(files.map((file) => [file.path, StoredFile.from(file)]))
  }

  async set(path, value, options = {}) {
    return this.#writeFile('PUT', path, toBytes(value), options)
  }

  async delete(path, options = {}) {
    return this.#writeFile('DELETE', path, undefined, options)
  }

  #writeFile(method, path, body, options) {
    const rev = requiredRev(options)
    const headers = rev === undefined ? {} : rev === 0 ? { 'if-none-match': '*' } : { 'if-match': `"${rev}"` }
    const query = { message: options.message }
    return this.#writer.write({ method, route: fileRoute(path), query, headers, body, signals: this.#signals(options) })
  }

  async update(path, change, options = {}) {
    const signals = this.#signals(checkOptions(options, ['message', 'signal']))
    const queue = this.#updates.get(path) ?? new Queue()
    this.#updates.set(path, queue)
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

  async *watch(glob, options = {}) {
    const signals = this.#signals(checkOptions(options, ['signal']))
    const files = new Map()
    for await (const step of applyEvents(watchEvents(this.#transport, glob, signals, this.#owner.report), files)) {
      yield { ...step, files: new Map(files) }
    }
  }

  async follow(glob, options = {}) {
    const { onChange } = checkOptions(options, ['onChange', 'signal'])
    const { report } = this.#owner
    const controller = new AbortController()
    const signals = [controller.signal, ...this.#signals(options)]
    const isClosed = () => signals.some((signal) => signal?.aborted)
    const files = new LiveFiles(controller)
    const start = () => applyEvents(watchEvents(this.#transport, glob, signals, report), files)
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

  async lock(name, ...rest) {
    const [options = {}, callback] = typeof rest[0] === 'function' ? [{}, rest[0]] : rest
    const { mode, limit, why } = checkOptions(options, ['mode', 'limit', 'why', 'wait', 'signal'])
    if (![undefined, 'read', 'write'].includes(mode)) throw new TypeError(`mode must be read or write, not ${mode}`)
    if (limit !== undefined) checkInteger(limit, 'limit', 1)
    const lock = await Lock.acquire(this.#owner, name, { mode, limit, why }, options)
    return callback ? hold(lock, callback) : lock
  }

  async lead(name, value, ...rest) {
    const [options = {}, callback] = typeof rest[0] === 'function' ? [{}, rest[0]] : rest
    const fields = { mode: 'election', value: checkString(value, 'value') }
    const lock = await Lock.acquire(this.#owner, name, fields, checkOptions(options, ['wait', 'signal']))
    return callback ? hold(lock, callback) : lock
  }

  async leader(name, options = {}) {
    const file = await this.get(`/lock/${checkString(name, 'name')}/val`, checkOptions(options, ['signal']))
    return file && (Object(file.json()).value ?? '')
  }

  async join(name, addr, options = {}) {
    const { meta, signal } = checkOptions(options, ['meta', 'signal'])
    return new Registration(this.#owner, name, { addr: checkString(addr, 'addr'), meta: { ...meta } }).join(signal)
  }

  async members(name, options = {}) {
    const signals = this.#signals(checkOptions(options, ['signal']))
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

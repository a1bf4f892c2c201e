// Sessions, which own locks and registrations. client/session/httpsession/PROTOCOL.md specifies the protocol.

import { DoozerError, LockLostError, NotFoundError, UnavailableError } from './errors.js'
import { Queue, Queues } from './queue.js'
import { nodejs, noop } from './runtime.js'
import { Deadline, now, throwIfAborted } from './time.js'
import { jsonBody } from './transport.js'

/** @import { Instant, Signals, Timeout } from './time.js' */
/** @import { Call, Transport } from './transport.js' */

const MAX_MARKS = 16 // unconfirmed requests of a session that fit into a URL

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
export class Session {
  #transport
  #report
  #ttl
  #times
  #id = ''
  /** Marks of the last request that succeeded, and of all requests since. */
  #marks = [randomMark()]
  /** Requests that change something run in this queue, because each lists the marks of the earlier ones. */
  changes = new Queue()
  /** The places that wait for a lock, by its route. */
  waiters = new Queues()
  #deadline = new Deadline(0)
  #nextHeartbeat = new Deadline(0)
  /** @type {NodeJS.Timeout | undefined} */
  #timer
  #ended = new AbortController()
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
    const call = { method: 'POST', route: '/v1/sessions', ...body, signals: [signal] }
    const reply = (await this.#transport.request({ ...call, timeout: this.#transport.startTimeout() })).json()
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
   * Sends a request that changes something. The caller has its turn in `changes`. The request is repeated while the
   * session is alive, so a release always follows its acquisition, and is never given up.
   * @param {'PUT' | 'DELETE'} method
   * @param {string} route
   * @param {object} [fields]
   */
  async change(method, route, fields) {
    if (this.#marks.length > MAX_MARKS) await this.#heartbeat()
    return this.#send(method, route, { ...fields, session: this.#id })
  }

  /**
   * Sends a heartbeat if the session is about to end, as just after an outage.
   * @param {Signals} signals
   * @param {Timeout} timeout
   */
  async renewIfEnding(signals, timeout) {
    if (this.#deadline.remaining >= this.#times.interval) return
    const renewed = this.changes.run(() => this.#heartbeat(), [...signals, this.signal], timeout)
    await timeout.waitFor(renewed, signals)
  }

  #heartbeat() {
    return this.#send('PUT', `/v1/sessions/${this.#id}`)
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
    const call = { method, route, ...(method === 'PUT' ? jsonBody(all) : { query: all }), times: this.#times }
    const timeout = this.#transport.startTimeout(Infinity)
    const reply = await this.#receive(this.#transport.request({ ...call, signals: [this.signal], timeout }))
    this.#marks = [mark]
    this.#renew(sent, reply.lasts_ms)
    return reply
  }

  /**
   * Returns the state of a place when it holds its lock, or when the wait is over.
   * @param {string} route
   * @param {number} place
   * @param {Deadline} wait
   * @param {Pick<Call, 'signals' | 'timeout'>} limits
   */
  poll(route, place, wait, { signals, timeout }) {
    const query = {
      session: this.#id,
      place,
      // Each attempt asks for the rest of the wait.
      get wait_ms() {
        return Math.ceil(wait.remaining)
      },
    }
    const call = { route, query, wait: wait.duration, signals: [this.signal, ...signals], timeout }
    // A request that waits must not hold up reads.
    return this.#receive(wait.passed ? this.#transport.read(call) : this.#transport.request(call))
  }

  /** @param {ReturnType<Transport['request']>} request */
  async #receive(request) {
    try {
      const reply = await request
      if (this.alive) return reply.json()
    } catch (error) {
      if (!(error instanceof NotFoundError && error.path === `/session/${this.#id}`)) throw error
      this.lose(error)
    }
    throw this.signal.reason
  }

  /**
   * @param {Instant} sent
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
    if (this.#nextHeartbeat.passed && this.changes.size === 0) {
      this.changes.run(() => this.#heartbeat(), []).catch((error) => this.lose(error))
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
    const timeout = this.#transport.startTimeout(Math.min(this.#transport.timeout, this.#ttl))
    const call = { method: 'DELETE', route: `/v1/sessions/${this.#id}`, signals: [], timeout }
    return (this.#deleted = this.#transport.request(call).then(noop, noop)) // otherwise it expires
  }
}

/** The session of a client. It is opened when a call needs it, and again after it was lost. */
export class Sessions {
  #open
  /** @type {Session | undefined} */
  #session
  /** @type {Promise<Session> | undefined} */
  #opening

  /**
   * @param {Transport} transport
   * @param {number} ttl
   * @param {(error: unknown) => void} report
   * @param {AbortSignal} closed
   */
  constructor(transport, ttl, report, closed) {
    this.#open = () => new Session(transport, ttl, report).open(closed)
  }

  /**
   * @param {Signals} signals
   * @param {Timeout} timeout
   */
  async current(signals, timeout) {
    for (;;) {
      throwIfAborted(signals)
      if (timeout.passed) throw timeout.error()
      if (this.#session?.alive) return this.#session
      this.#opening ??= this.#open()
        .then((session) => (this.#session = session))
        .finally(() => (this.#opening = undefined))
      // An earlier call may have begun to open the session, with an earlier timeout.
      await timeout.waitFor(this.#opening, signals).catch((error) => {
        if (!(error instanceof UnavailableError)) throw error
      })
    }
  }

  async close() {
    if (this.#opening) await this.#opening.catch(noop)
    await this.#session?.close(new LockLostError('the client was closed, which released its locks', { code: 'CLOSED' }))
  }
}

// Sessions, which own locks and registrations. docs/http-locks.md specifies the protocol.

import { DoozerError, LockLostError, NotFoundError } from './errors.js'
import { Queue } from './queue.js'
import { nodejs } from './runtime.js'
import { Deadline, noop, now, sharedController } from './time.js'
import { ATTEMPT_TIMEOUT, jsonBody } from './transport.js'

/** @import { Signals } from './time.js' */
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

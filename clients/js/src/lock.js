// Locks and elections.

import { checkOptions, checkString, entriesOf, nameRoute, requiredRev } from './arguments.js'
import { BusyError, ConflictError, hasCode, LockLostError, NotFoundError, UnavailableError } from './errors.js'
import { leavePlace, Place } from './place.js'
import {
  backoff,
  Deadline,
  MAX_TIMER,
  noop,
  onAbort,
  sharedController,
  sleep,
  throwIfAborted,
  waitFor,
} from './time.js'

/** @import * as api from '../doozer.js' */
/** @import { Owner } from './place.js' */

const LOCK_POLL = 5000 // how long a node holds a waiter's request; this bounds the delay that a hanging node causes

/** @implements {api.Lock} */
export class Lock {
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
export async function hold(lock, callback) {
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

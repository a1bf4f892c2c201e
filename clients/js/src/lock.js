// Locks and elections.

import { checkOptions, checkString, entriesOf, nameRoute, requiredRev } from './arguments.js'
import { BusyError, ConflictError, hasCode, LockLostError, NotFoundError } from './errors.js'
import { Place } from './place.js'
import { nodejs, noop } from './runtime.js'
import { backoff, Deadline, MAX_TIMER, onAbort, sleep, throwIfAborted } from './time.js'

/** @import * as api from '../doozer.js' */
/** @import { Owner } from './client.js' */

/** @implements {api.Lock} */
export class Lock {
  #owner
  #place
  #path
  #controller = new AbortController()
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
    // The holder may pass the signal to any number of calls.
    nodejs?.getBuiltinModule('node:events').setMaxListeners(0, this.signal)
    this.#stopListening = onAbort([place.session.signal], (reason) => this.#controller.abort(reason))
  }

  /**
   * Joins the queue and waits. After a lost session it joins again, at the end. The call has its timeout to join the
   * queue. From then on it also has the time of its wait, so it can outlast outages.
   * @param {Owner} owner
   * @param {string} name
   * @param {object} fields
   * @param {api.LeadOptions} options
   */
  static async acquire(owner, name, fields, options) {
    const [route, signals] = [nameRoute('locks', name), [options.signal, owner.closed]]
    const [wait, timeout] = [new Deadline(options.wait ?? Infinity), owner.transport.startTimeout()]
    for (let hasQueued = false; ;) {
      const place = new Place(await owner.sessions.current(signals, timeout), route)
      try {
        let entry = await place.take(fields, signals, timeout)
        if (!hasQueued) timeout.postpone(wait.remaining)
        hasQueued = true
        if (!entry.held && (!wait.passed || entry.overdue)) entry = await place.waitForLock(wait, signals, timeout)
        if (!entry.held) throw new BusyError(`the lock ${name} is held by another client`)
        await place.session.renewIfEnding(signals, timeout)
        return new Lock(owner, name, place, entry)
      } catch (error) {
        await place.leave(error instanceof BusyError ? timeout : undefined)
        throwIfAborted(signals)
        const lostPlace = error instanceof LockLostError || (error instanceof NotFoundError && error.path)
        if (!lostPlace) throw error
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
  txn(transaction, options) {
    return this.#owner.call(async () => {
      const { unchanged = {} } = checkOptions(transaction, ['set', 'delete', 'unchanged'])
      const fenced = Object.fromEntries([[this.#path, this.token], ...entriesOf(unchanged, 'unchanged')])
      if (!this.held)
        throw this.#released ? new LockLostError(`the lock ${this.name} was released`) : this.signal.reason
      try {
        return await this.#owner.txn({ ...transaction, unchanged: fenced }, options)
      } catch (cause) {
        if (!(cause instanceof ConflictError && cause.path === this.#path)) throw cause
        const error = new LockLostError(`the lock ${this.name} is lost, so the store rejected the write`, { cause })
        this.#controller.abort(error)
        throw error
      }
    })
  }

  release() {
    return this.#owner.call(async () => {
      if (this.#released) return
      const loss = this.held ? undefined : this.signal.reason
      this.#released = true
      this.#stopListening()
      this.#controller.abort()
      await this.#place.leave(this.#owner.transport.startTimeout())
      if (loss) throw loss
      // The response to the release may be the first sign that the session had expired.
      const { reason } = this.#place.session.signal
      if (hasCode(reason, 'NOENT')) throw reason
    })
  }

  [Symbol.asyncDispose]() {
    return this.release()
  }
}

/**
 * Calls the callback with a lock and then releases it. After a loss it rejects with a LockLostError, whatever the
 * callback has thrown: most functions turn an aborted signal into an error of their own.
 * @param {Lock} lock
 * @param {(lock: Lock) => unknown} callback
 */
export async function hold(lock, callback) {
  // The callback may only wait for the signal, which does not keep Node.js running.
  const keepAlive = setInterval(noop, MAX_TIMER)
  let result
  try {
    result = await callback(lock)
  } catch (cause) {
    await lock.release().catch((loss) => {
      if (loss !== cause) throw new LockLostError(loss.message, { code: loss.code, cause })
    })
    throw cause
  } finally {
    clearInterval(keepAlive)
  }
  await lock.release()
  return result
}

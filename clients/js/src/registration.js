// Instances of services.

import { nameRoute } from './arguments.js'
import { hasCode, LockLostError } from './errors.js'
import { Place } from './place.js'
import { noop } from './runtime.js'
import { backoff, isAborted, onAbort, sleep } from './time.js'

/** @import * as api from '../doozer.js' */
/** @import { Owner } from './client.js' */

const RECOVERY_DELAY = 1000 // before background work starts again after an error

/** @implements {api.Registration} */
export class Registration {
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
    const timeout = this.#owner.transport.startTimeout()
    for (;;) {
      const place = new Place(await this.#owner.sessions.current(signals, timeout), this.#route)
      try {
        this.#place = place
        await place.take(this.#fields, signals, timeout)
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
    while (!isAborted(signals)) {
      try {
        await this.join()
        return
      } catch (error) {
        if (!isAborted(signals)) this.#owner.report(error)
        await sleep(RECOVERY_DELAY, signals, { ref: false }).catch(noop)
      }
    }
  }

  async leave() {
    if (this.#left.signal.aborted) return
    this.#left.abort()
    this.#stopListening()
    await this.#place?.leave(this.#owner.transport.startTimeout())
  }

  [Symbol.asyncDispose]() {
    return this.leave()
  }
}

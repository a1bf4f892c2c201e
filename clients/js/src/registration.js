// Instances of services.

import { nameRoute } from './arguments.js'
import { hasCode, LockLostError } from './errors.js'
import { leavePlace, Place } from './place.js'
import { backoff, noop, onAbort, sleep, throwIfAborted, waitFor } from './time.js'

/** @import * as api from '../doozer.js' */
/** @import { Owner } from './place.js' */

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

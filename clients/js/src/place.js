// What locks and registrations have in common.

import { noop, waitFor } from './time.js'

/** @import * as api from '../doozer.js' */
/** @import { Session } from './session.js' */
/** @import { Signals } from './time.js' */

/**
 * What locks and registrations need from their client.
 * @typedef {object} Owner
 * @property {() => Promise<Session>} session resolves to the current session, which it opens if necessary
 * @property {(transaction: api.Transaction, options?: api.UpdateOptions) => Promise<number>} txn
 * @property {(error: unknown) => void} report
 * @property {AbortSignal} closed
 * @property {number} timeout
 */

/** A position of a session in the queue of a lock, or an instance of a service. */
export class Place {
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

/**
 * Waits until a place is gone, but leaves it to the background during an outage.
 * @param {Place} place
 * @param {Owner} owner
 */
export const leavePlace = (place, owner) => waitFor(place.leave(), [], owner.timeout).catch(noop)

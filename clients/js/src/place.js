// What locks and registrations have in common.

import { UnavailableError } from './errors.js'
import { Deadline, waitFor } from './time.js'

/** @import { Session } from './session.js' */
/** @import { Signals, Timeout } from './time.js' */

const LOCK_POLL = 5000 // how long a node holds a waiter's request; this bounds the delay that a hanging node causes

/** A position of a session in the queue of a lock, or an instance of a service. */
export class Place {
  #route
  #number
  /** @type {'new' | 'sent' | 'confirmed'} */
  #state = 'new'

  /**
   * @param {Session} session
   * @param {string} route
   */
  constructor(session, route) {
    this.session = session
    this.#route = route
    this.#number = session.nextPlace()
  }

  /**
   * Takes the place. If that fails, the caller must still leave it.
   * @param {object} fields
   * @param {Signals} signals
   * @param {Timeout} timeout
   */
  take(fields, signals, timeout) {
    const { session } = this
    const send = async () => {
      this.#state = 'sent'
      const reply = await session.change('PUT', this.#route, { ...fields, place: this.#number })
      this.#state = 'confirmed'
      return reply
    }
    return timeout.waitFor(session.changes.run(send, [...signals, session.signal], timeout), signals)
  }

  /**
   * Waits until the place holds its lock or the wait is over, and returns its state. If the holders are overdue, they
   * may be dead, and the node will soon know. Then the wait continues until the timeout.
   *
   * Of a session's places in one queue, no later one can get the lock before the first. So only the first asks a node,
   * and any number of waiters needs one connection. A place whose wait is over asks once more.
   * @param {Deadline} wait
   * @param {Signals} signals
   * @param {Timeout} timeout
   */
  waitForLock(wait, signals, timeout) {
    const { session } = this
    return session.waiters.use(this.#route, async (queue) => {
      const leave = await queue.enter([...signals, session.signal], wait)
      try {
        for (let overdue = false; ;) {
          const duration = new Deadline(Math.min(wait.remaining, LOCK_POLL))
          const entry = await session.poll(this.#route, this.#number, duration, { signals, timeout }).catch((error) => {
            if (overdue && error instanceof UnavailableError) return { held: false }
            throw error
          })
          overdue = entry.overdue
          if (entry.held || (wait.passed && !overdue)) return entry
        }
      } finally {
        leave?.()
      }
    })
  }

  /**
   * Leaves the place. It resolves when the place is gone, the session has ended, or the timeout has passed. In the last
   * case, and without a timeout, the request continues in the background.
   * @param {Timeout} [timeout]
   */
  async leave(timeout) {
    const { session } = this
    const send = async () => this.#state !== 'new' && session.change('DELETE', this.#route, { place: this.#number })
    const left = session.changes.run(send, [session.signal], timeout, { patient: true }).catch((error) => {
      // Only the end of the session can free the place now.
      if (this.#state === 'confirmed') session.lose(error)
    })
    if (timeout) await waitFor(left, [], timeout)
  }
}

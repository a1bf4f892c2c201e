// Writes that are applied once.

import { hasCode } from './errors.js'
import { Queue } from './queue.js'
import { Deadline } from './time.js'

/** @import { Call, Transport } from './transport.js' */

/** Gives each write an id, so that the store applies it once however often it is sent. */
export class Writer {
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
    return this.#queue.run(() => this.#send(call), call.signals, call.timeout)
  }

  /** @param {Call} call */
  async #send(call) {
    for (;;) {
      if (this.#stale.passed) {
        const registration = { method: 'POST', route: '/v1/clients', signals: call.signals, timeout: call.timeout }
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

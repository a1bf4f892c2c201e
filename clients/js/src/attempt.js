// One attempt of a request, at one node.

import { errorFromResponse, RetryableError } from './errors.js'
import { Aborter, Deadline, now, onAbort, TIMED_OUT, waitFor } from './time.js'

/** @import { Adapter, Incoming } from './adapters.js' */
/** @import { Endpoint } from './target.js' */
/** @import { Signals } from './time.js' */
/** @import { Call } from './transport.js' */

/** A request that is on its way. It ends with a complete response, with an error, or with `abort`. */
export class Attempt {
  #adapter
  #aborter = new Aborter()
  #generation
  /** When the node has last sent something, or when the attempt began. */
  lastHeard = now()

  /**
   * @param {Adapter} adapter
   * @param {Endpoint} endpoint
   */
  constructor(adapter, endpoint) {
    this.#adapter = adapter
    this.#generation = adapter.key?.generation ?? 0
    this.endpoint = endpoint
  }

  /**
   * Sends the request, and resolves when a successful response begins.
   * @param {Omit<Call, 'signals' | 'timeout'>} call
   * @returns {Promise<Incoming>}
   */
  async send({ route, method = 'GET', query = {}, headers = {}, body }) {
    const given = Object.entries(query).filter(([, value]) => value != null)
    const params = given.map(([name, value]) => [name, `${value}`])
    const url = this.endpoint.url + route + (params.length > 0 ? `?${new URLSearchParams(params)}` : '')
    const init = { method, headers, body, aborter: this.#aborter }
    const response = await this.#adapter.send(url, init, () => (this.lastHeard = now()))
    this.lastHeard = now()
    if (response.status >= 200 && response.status <= 299) return response
    throw errorFromResponse(response.status, await this.readAll(response), this.endpoint.url)
  }

  /** @param {Incoming} response */
  async readAll(response) {
    /** @type {Uint8Array[]} */
    const parts = []
    await response.drain((chunk) => {
      this.lastHeard = now()
      parts.push(chunk)
    })
    const bytes = new Uint8Array(parts.reduce((length, part) => length + part.length, 0))
    let offset = 0
    for (const part of parts) {
      bytes.set(part, offset)
      offset += part.length
    }
    return bytes
  }

  /**
   * Yields the chunks of a response, and then ends the attempt.
   * @param {Incoming} response
   * @param {Signals} signals
   * @param {() => number} patience returns how long the node may be silent now
   */
  async *stream(response, signals, patience) {
    const iterator = response.chunks()[Symbol.asyncIterator]()
    const stopListening = onAbort(signals, () => this.abort())
    try {
      for (;;) {
        // Only the wait for a chunk counts, so a slow consumer does not look like a silent node.
        const silence = new Deadline(patience())
        const next = await waitFor(iterator.next(), signals, silence)
        if (next === TIMED_OUT) throw silenceError(silence.duration)
        if (next.done) return
        yield next.value
      }
    } finally {
      stopListening()
      this.abort()
    }
  }

  /** Reports whether the key file has changed since the attempt began. New attempts then use the new key. */
  renewKey() {
    return this.#adapter.key?.renew(this.#generation) ?? false
  }

  abort() {
    this.#aborter.abort()
  }
}

/** @param {number} duration */
export const silenceError = (duration) =>
  new RetryableError(`no response for ${Math.round(duration)} ms`, { timedOut: true })

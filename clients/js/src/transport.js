// Requests to a cluster.

import { fetchAdapter, nodeAdapter, readAll } from './adapters.js'
import {
  DeniedError,
  DoozerError,
  errorFromResponse,
  hasCode,
  RetryableError,
  UnavailableError,
  UnknownOutcomeError,
} from './errors.js'
import { decoder, encoder } from './file.js'
import { settingIn } from './keys.js'
import { nodejs } from './runtime.js'
import { addressesIn, defaultUri, parseAddress, splitUri } from './target.js'
import { backoff, Deadline, noop, onAbort, sharedController, sleep, throwIfAborted } from './time.js'

/** @import * as api from '../doozer.js' */
/** @import { Incoming } from './adapters.js' */
/** @import { Endpoint } from './target.js' */
/** @import { Signals } from './time.js' */

export const ATTEMPT_TIMEOUT = 2000 // then the next node is tried

const DISCOVERY_INTERVAL = 30_000

// Codes of Node.js for a handshake with a port that has no TLS.
const NOT_TLS = ['EPROTO', 'ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG']

/**
 * @typedef {object} Call
 * @property {string} route
 * @property {string} [method]
 * @property {Record<string, unknown>} [query]
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array<ArrayBuffer>} [body]
 * @property {Signals} signals
 * @property {Deadline} [deadline]
 * @property {number} [patience] how long a node may be silent before the next one is tried
 * @property {{ attempt: number, retry: number }} [times] replace the patience and limit the pauses, for a session
 * @property {boolean} [reportUnknown] whether it matters to the caller that a failed attempt may have been applied
 */

/** Sends requests to one node at a time, and moves to the next node when it fails. */
export class Transport {
  #adapter
  #secure
  #seeds
  #endpoints
  #current
  /** @type {Record<string, string>} */
  #headers = {}
  #nextDiscovery
  #closed = sharedController()

  /**
   * @param {unknown} uri
   * @param {api.ClientOptions & { timeout: number }} options
   */
  constructor(uri, { key, ca, token = nodejs?.env.DOOZER_TOKEN, fetch, timeout, discover = Boolean(nodejs) }) {
    const [given, keyOfUri, stay] = uri === undefined && key ? [[]] : splitUri(uri ?? defaultUri())
    key ??= keyOfUri
    if ((key || ca) && (fetch || !nodejs)) throw new TypeError("fetch can't use a key or ca: use a token")
    this.#adapter = nodejs && !fetch ? nodeAdapter(nodejs, { key, ca }) : fetchAdapter(fetch ?? globalThis.fetch)

    if (token) {
      if (!/^\s*[!-~]+\s*$/.test(token)) throw new TypeError('bad token: use the output of "doozer access add --token"')
      this.#headers.authorization = `Bearer ${token.trim()}`
    }
    this.#secure = Boolean(key || ca || token)
    const addresses = given.length === 0 && key ? addressesIn(key) : given
    if (addresses.length === 0) throw new TypeError('no address of a node: pass http://HOST:8000')
    this.#endpoints = this.#seeds = addresses.map((address) => parseAddress(address, this.#secure))
    this.#current = this.#seeds[Math.floor(Math.random() * this.#seeds.length)]
    const namedOnly = (stay ?? (key && settingIn(key, 'stay'))) === 'named'
    this.#nextDiscovery = new Deadline(discover && !namedOnly ? 0 : Infinity)
    this.timeout = timeout
  }

  /**
   * Repeats a request until a node serves it or the deadline passes.
   * @param {Call} call
   */
  async request(call) {
    const { signals, deadline = new Deadline(this.timeout) } = call
    const retrier = this.retrier(call.patience ?? ATTEMPT_TIMEOUT, call.times)
    let mayBeApplied = false
    try {
      for (;;) {
        throwIfAborted(signals)
        if (deadline.passed) throw retrier.unavailable()
        try {
          const response = await retrier.attempt({ ...call, deadline })
          const body = await readAll(response.chunks)
          return { body, etag: response.etag, json: () => JSON.parse(decoder.decode(body)) }
        } catch (error) {
          if (error instanceof RetryableError && !error.rejected) mayBeApplied = true
          await retrier.recover(error, signals, deadline)
        }
      }
    } catch (cause) {
      // The store remembers these errors as the result of a write, so all attempts have the same one.
      const isResult = ['REV_MISMATCH', 'NOENT', 'ISDIR', 'NOTDIR'].some((code) => hasCode(cause, code))
      if (!call.reportUnknown || !mayBeApplied || isResult) throw cause
      const reason = cause instanceof Error ? cause.message : cause
      throw new UnknownOutcomeError(`the write may or may not have been applied: ${reason}`, { cause })
    }
  }

  /**
   * Returns the state of a series of attempts.
   * @param {number} patience
   * @param {Call['times']} [times]
   */
  retrier(patience, times) {
    let [endpoint, failures, timeouts] = [this.#current, 0, 0]
    /** @type {RetryableError | undefined} */
    let last
    let where = ''
    const { key } = this.#adapter
    let generation = 0
    return {
      /** @param {Call} call */
      attempt: (call) => {
        endpoint = this.#current
        generation = key?.generation ?? 0
        // If all nodes time out, they may be slow rather than dead.
        const limit = times?.attempt ?? patience * 2 ** Math.min(timeouts / this.#endpoints.length, 4)
        return this.#attempt(endpoint, call, limit)
      },
      /**
       * Prepares the next attempt, or throws if there must be none.
       * @param {unknown} error
       * @param {Signals} signals
       */
      recover: async (error, signals, deadline = new Deadline(Infinity)) => {
        throwIfAborted(signals)
        if (error instanceof DeniedError && key?.renew(generation)) return
        if (!(error instanceof RetryableError)) throw error
        // The deadline usually cuts the last attempt short, so an earlier error says more.
        if (!last || !deadline.passed) [last, where] = [error, endpoint.url]
        if (error.timedOut) timeouts++
        this.#leave(endpoint, error)
        const pause = error.delay ?? Math.min(backoff(failures++), times?.retry ?? Infinity)
        await sleep(Math.min(pause, deadline.remaining), signals)
      },
      reset: () => void (failures = timeouts = 0),
      unavailable: () => {
        const reason = last ? `${where}: ${last.message}` : 'earlier calls used up the time'
        const code = last?.cause instanceof DoozerError ? last.cause.code : ''
        return new UnavailableError(`no node served the request in time: ${reason}`, { code, cause: last?.cause })
      },
    }
  }

  /**
   * Sends a request once. The caller must iterate over the chunks of the response.
   * @param {Endpoint} endpoint
   * @param {Call} call
   * @param {number} patience
   * @returns {Promise<Incoming>}
   */
  async #attempt(endpoint, { route, method = 'GET', query = {}, headers, body, signals, deadline }, patience) {
    const params = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, `${value}`]]))
    const url = endpoint.url + route + (params.length > 0 ? `?${new URLSearchParams(params)}` : '')
    const controller = new AbortController()
    const { signal } = controller
    const stopListening = onAbort(signals, () => controller.abort())

    /**
     * @template T
     * @param {Promise<T>} promise
     */
    const guard = async (promise) => {
      const limit = Math.min(patience, deadline?.remaining ?? Infinity)
      const timer = setTimeout(() => controller.abort(), limit)
      try {
        return await promise
      } catch (error) {
        stopListening()
        if (!signal.aborted) throw error
        const rejected = error instanceof RetryableError && error.rejected
        throw new RetryableError(`no response for ${Math.round(limit)} ms`, { rejected, timedOut: true })
      } finally {
        clearTimeout(timer)
      }
    }
    const init = { method, headers: { ...this.#headers, ...headers }, body, signal }
    const response = await guard(this.#adapter.send(url, init))

    // The timer runs only while the consumer waits for a chunk, so a slow consumer does not look like a silent node.
    async function* chunks() {
      const iterator = response.chunks[Symbol.asyncIterator]()
      let next
      try {
        while (!(next = await guard(iterator.next())).done) yield next.value
      } finally {
        stopListening()
        if (!next?.done) controller.abort()
      }
    }
    if (response.status < 200 || response.status > 299) {
      throw errorFromResponse(response.status, await readAll(chunks()), endpoint.url)
    }
    if (this.#nextDiscovery.passed) this.#discover(endpoint).catch(noop) // the known nodes remain
    return { ...response, chunks: chunks() }
  }

  /**
   * @param {Endpoint} endpoint
   * @param {RetryableError} error
   */
  #leave(endpoint, error) {
    if (endpoint.mayBePlain && NOT_TLS.includes(Object(error.cause).code)) {
      endpoint.url = endpoint.url.replace('https:', 'http:')
    } else if (endpoint === this.#current) {
      this.#current = this.#endpoints[(this.#endpoints.indexOf(endpoint) + 1) % this.#endpoints.length]
    }
  }

  /** @param {Endpoint} endpoint */
  async #discover(endpoint) {
    this.#nextDiscovery = new Deadline(DISCOVERY_INTERVAL)
    const call = { route: '/v1/status', signals: [this.#closed.signal] }
    const response = await this.#attempt(endpoint, call, Math.min(this.timeout, DISCOVERY_INTERVAL))
    /** @type {{ members: { web?: string }[] }} */
    const { members } = JSON.parse(decoder.decode(await readAll(response.chunks)))
    const scheme = this.#secure || endpoint.url.startsWith('https:') ? 'https' : 'http'
    const found = members.flatMap(({ web }) => (web ? [parseAddress(`${scheme}://${web}`, this.#secure)] : []))
    this.#endpoints = [...this.#seeds, ...found.filter(({ url }) => !this.#seeds.some((seed) => seed.url === url))]
  }

  close() {
    this.#closed.abort()
    this.#adapter.close()
  }
}

/** @param {unknown} value */
export const jsonBody = (value) => ({
  body: encoder.encode(JSON.stringify(value)),
  headers: { 'content-type': 'application/json' },
})

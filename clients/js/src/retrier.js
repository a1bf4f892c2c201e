// The attempts of one request: when to ask the next node, and when to give up.

import { silenceError } from './attempt.js'
import { DeniedError, RetryableError } from './errors.js'
import { backoff, Deadline, since, throwIfAborted, TIMED_OUT, waitFor } from './time.js'

/** @import { Incoming } from './adapters.js' */
/** @import { Attempt } from './attempt.js' */
/** @import { Failure, Nodes } from './nodes.js' */
/** @import { Call } from './transport.js' */

const ATTEMPT_TIMEOUT = 2000 // then the next node is asked too

/**
 * Repeats a request until a node serves it.
 *
 * A silent node may hang or be slow. So the retrier asks the next node, but keeps listening to the oldest attempt at
 * each node, and the first response wins. Attempts can overlap, because writes have ids or marks.
 */
export class Retrier {
  #nodes
  #failures = 0
  #silences = 0
  #pause = new Deadline(0)
  /** @type {Failure | undefined} */
  #lastFailure
  /** Whether an attempt without a response may have been applied. */
  mayBeApplied = false

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes
  }

  /**
   * Returns the first result of `read`, which it calls for each successful response.
   * @template T
   * @param {Call} call
   * @param {(response: Incoming, attempt: Attempt) => T | Promise<T>} read
   * @returns {Promise<T>}
   */
  async send(call, read) {
    const { signals, timeout, wait = 0, times } = call
    /** @type {Map<Attempt, Promise<{ attempt: Attempt, value: T } | { attempt: Attempt, error: unknown }>>} */
    const open = new Map()
    /** @type {Attempt | undefined} the attempt whose silence or failure starts the next one */
    let newest
    try {
      for (;;) {
        throwIfAborted(signals)
        const patience = wait + (times?.attempt ?? this.patience(Math.min(ATTEMPT_TIMEOUT, timeout.duration / 3)))
        if (newest && since(newest.lastHeard) >= patience) {
          const { endpoint } = newest
          this.recover(silenceError(patience), newest, times?.retry)
          if ([...open.keys()].filter((attempt) => attempt.endpoint === endpoint).length > 1) newest.abort()
          newest = undefined
        }
        if (timeout.passed) throw this.unavailable()
        if (!newest && this.#pause.passed) {
          const attempt = (newest = this.#nodes.attempt())
          const result = attempt.send(call).then((response) => read(response, attempt))
          open.set(
            attempt,
            result.then(
              (value) => ({ attempt, value }),
              (error) => ({ attempt, error }),
            ),
          )
        }

        const delay = newest ? patience - since(newest.lastHeard) : this.#pause.remaining
        const outcome = await waitFor(
          Promise.race(open.values()),
          signals,
          new Deadline(Math.min(delay, timeout.remaining)),
        )
        if (outcome === TIMED_OUT) continue
        const { attempt } = outcome
        open.delete(attempt)
        if ('value' in outcome) {
          this.#nodes.served(attempt.endpoint, { late: attempt !== newest })
          return outcome.value
        }
        this.#noteLoss(outcome.error)
        if (attempt === newest) {
          newest = undefined
          this.recover(outcome.error, attempt, times?.retry)
        } else if (!this.#isRetryable(outcome.error, attempt)) {
          throw outcome.error
        }
      }
    } catch (error) {
      // If all signals of a program time out before its attempts do, it would otherwise never leave a node that hangs.
      if (newest && wait === 0 && Object(error).name === 'TimeoutError') this.#nodes.leave(newest.endpoint)
      for (const attempt of open.keys()) attempt.abort()
      for (const outcome of await Promise.all(open.values())) {
        if ('value' in outcome) this.mayBeApplied = true
        else this.#noteLoss(outcome.error)
      }
      throw error
    } finally {
      for (const attempt of open.keys()) attempt.abort()
    }
  }

  /** @param {unknown} error */
  #noteLoss(error) {
    if (error instanceof RetryableError && !error.rejected) this.mayBeApplied = true
  }

  /**
   * @param {unknown} error
   * @param {Attempt} attempt
   */
  #isRetryable(error, attempt) {
    return error instanceof RetryableError || (error instanceof DeniedError && attempt.renewKey())
  }

  /**
   * Prepares the next attempt after a failed one, or throws if there must be none.
   * @param {unknown} error
   * @param {Attempt} attempt
   */
  recover(error, attempt, maxPause = Infinity) {
    if (!this.#isRetryable(error, attempt)) throw error
    if (!(error instanceof RetryableError)) return // the new key gets a try at once
    if (error.timedOut) this.#silences++
    this.#lastFailure = this.#nodes.fail(attempt.endpoint, error)
    this.#pause = new Deadline(error.delay ?? Math.min(backoff(this.#failures++), maxPause))
  }

  /**
   * Returns how long a node may be silent. It doubles each time that all nodes were silent, so that slow nodes don't get
   * many copies of a request.
   * @param {number} initial
   */
  patience(initial) {
    return initial * 2 ** Math.min(this.#silences / this.#nodes.size, 4)
  }

  reset() {
    this.#failures = this.#silences = 0
  }

  unavailable() {
    return this.#nodes.unavailable(this.#lastFailure)
  }
}

// Queues, in which the calls of one client take turns.

import { LockLostError, UnavailableError, UnknownOutcomeError } from './errors.js'
import { noop } from './runtime.js'
import { isAborted, now, throwIfAborted, TIMED_OUT, waitFor } from './time.js'

/** @import { Deadline, Instant, Signals, Timeout } from './time.js' */

/** Errors that don't show that the store has responded. */
const UNSERVED = [UnavailableError, UnknownOutcomeError, LockLostError]

/** Runs a limited number of tasks at a time, in order. */
export class Queue {
  #limit
  #running = 0
  /** @type {Set<() => void>} */
  #waiting = new Set()
  #next = this.#waiting.values() // a new iterator would have to skip the deleted elements
  /**
   * When the store has last served a task, even if it rejected the request.
   * @type {Instant | undefined}
   */
  lastServed

  constructor(limit = 1) {
    this.#limit = limit
  }

  get size() {
    return this.#running + this.#waiting.size
  }

  /**
   * Waits for a turn, and returns the function that ends it. It returns nothing if the deadline passes first.
   * @param {Signals} signals
   * @param {Deadline} [deadline]
   */
  async enter(signals, deadline) {
    throwIfAborted(signals)
    const leave = () => this.#leave()
    if (this.#running < this.#limit) {
      this.#running++
      return leave
    }
    let admit = noop
    const admitted = new Promise((resolve) => this.#waiting.add((admit = () => resolve(undefined))))
    let hasTurn = false
    try {
      hasTurn = (await waitFor(admitted, signals, deadline)) !== TIMED_OUT
      return hasTurn ? leave : undefined
    } finally {
      // The turn may have come just after the wait ended.
      if (!hasTurn && !this.#waiting.delete(admit)) leave()
    }
  }

  #leave() {
    const admit = this.#waiting.size > 0 ? this.#next.next().value : undefined
    if (!admit) return void this.#running--
    this.#waiting.delete(admit)
    admit()
  }

  /**
   * Runs a task in its turn. A patient task waits for the turn even after its timeout has passed.
   * @template T
   * @param {() => Promise<T>} task
   * @param {Signals} signals
   * @param {Timeout} [timeout]
   */
  async run(task, signals, timeout, { patient = false } = {}) {
    timeout?.waitIn(this)
    const leave = await this.enter(signals, patient ? undefined : timeout).finally(() => timeout?.waitIn(undefined))
    if (!leave) throw timeout?.error()
    let served = true
    try {
      return await task()
    } catch (error) {
      served = !isAborted(signals) && !UNSERVED.some((type) => error instanceof type)
      throw error
    } finally {
      if (served) this.lastServed = now()
      leave()
    }
  }
}

/** Has one queue for each key that is in use. */
export class Queues {
  /** @type {Map<string, Queue>} */
  #queues = new Map()

  /**
   * Calls a function that enters the queue of a key at once.
   * @template T
   * @param {string} key
   * @param {(queue: Queue) => Promise<T>} enter
   */
  async use(key, enter) {
    const queue = this.#queues.get(key) ?? new Queue()
    this.#queues.set(key, queue)
    try {
      return await enter(queue)
    } finally {
      if (queue.size === 0 && this.#queues.get(key) === queue) this.#queues.delete(key)
    }
  }
}

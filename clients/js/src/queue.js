// Queues, in which the calls of one client take turns.

import { Deadline, noop, now, waitFor } from './time.js'

/** @import { Signals } from './time.js' */

/** Runs tasks one at a time, in order. */
export class Queue {
  /** @type {Promise<unknown>} */
  #tail = Promise.resolve()
  #lastSuccess = now()
  size = 0

  /**
   * The task gets a deadline. Its time in the queue counts, unless the tasks before it make progress.
   * @template T
   * @param {(deadline: Deadline) => Promise<T>} task
   * @param {Signals} [signals]
   * @returns {Promise<T>}
   */
  async run(task, signals = [], timeout = Infinity) {
    const deadline = new Deadline(timeout)
    const previous = this.#tail
    let finish = noop
    const finished = new Promise((resolve) => (finish = () => resolve(undefined)))
    this.#tail = previous.then(() => finished)
    this.size++
    try {
      await waitFor(previous, signals)
      const progressed = this.#lastSuccess.monotonic > deadline.start.monotonic
      const result = await task(progressed ? new Deadline(timeout, this.#lastSuccess) : deadline)
      this.#lastSuccess = now()
      return result
    } finally {
      this.size--
      finish()
    }
  }
}

// Deadlines, waits and cancellation. All times are in milliseconds.

import { noop } from './runtime.js'

/** @import { Queue } from './queue.js' */

export const MAX_TIMER = 2 ** 31 - 1 // setTimeout fires at once beyond this

/** @typedef {{ monotonic: number, wall: number }} Instant */

/** Reads both clocks: the monotonic one may stand still while the machine is suspended, and the other can be set. */
export const now = () => ({ monotonic: performance.now(), wall: Date.now() })

/** @param {Instant} start */
export const since = (start) => Math.max(performance.now() - start.monotonic, Date.now() - start.wall)

/** A moment that has passed as soon as one of the clocks says so. */
export class Deadline {
  /** @param {number} duration */
  constructor(duration, start = now()) {
    this.duration = duration
    this.start = start
  }

  get remaining() {
    return Math.max(0, this.duration - since(this.start))
  }

  get passed() {
    return this.remaining === 0
  }
}

/** @type {{ end?: Instant } | undefined} */
let currentTick

/** Returns the current tick of the event loop. It gets an end once the program has yielded. */
function thisTick() {
  if (currentTick) return currentTick
  /** @type {{ end?: Instant }} */
  const tick = (currentTick = {})
  queueMicrotask(() => (currentTick = undefined))
  setTimeout(() => (tick.end = now()), 0)
  return tick
}

/**
 * The deadline of a call, which all of its steps share. It counts from the end of the tick in which the call is made,
 * because no response can arrive while the program is still making calls. While the call waits in a queue, it starts
 * again whenever the store serves another call of that queue. So a burst of any length succeeds on a healthy cluster,
 * and in an outage all of its calls fail together.
 */
export class Timeout extends Deadline {
  /** @type {Queue | undefined} */
  #queue
  /** @type {Instant | undefined} the last progress of that queue before the call has entered it */
  #servedBefore
  #tick = thisTick()

  /**
   * @param {number} duration
   * @param {() => Error} error returns the error of a call that has timed out
   */
  constructor(duration, error) {
    super(duration)
    this.error = error
  }

  get remaining() {
    this.#restart()
    return super.remaining
  }

  /** @param {Queue | undefined} queue in which the call waits from now on */
  waitIn(queue) {
    this.#restart()
    this.#queue = queue
    this.#servedBefore = queue?.lastServed
  }

  #restart() {
    const served = this.#queue?.lastServed
    for (const moment of [this.#tick.end ?? now(), served !== this.#servedBefore && served]) {
      if (moment && moment.monotonic > this.start.monotonic) this.start = moment
    }
  }

  /** @param {number} duration */
  postpone(duration) {
    this.#restart()
    this.start = { monotonic: this.start.monotonic + duration, wall: this.start.wall + duration }
  }

  /**
   * Like the function `waitFor`, but rejects when the timeout passes.
   * @template T
   * @param {Promise<T>} promise
   * @param {Signals} signals
   */
  async waitFor(promise, signals) {
    const result = await waitFor(promise, signals, this)
    if (result === TIMED_OUT) throw this.error()
    return result
  }
}

/** @typedef {(AbortSignal | undefined)[]} Signals */

/** @param {Signals} signals */
export const isAborted = (signals) => signals.some((signal) => signal?.aborted)

/** @param {Signals} signals */
export function throwIfAborted(signals) {
  for (const signal of signals) signal?.throwIfAborted()
}

/**
 * The listeners of each signal, which share one event listener. An EventTarget compares each new listener with all
 * others, which is too slow for a burst of calls.
 * @type {WeakMap<EventTarget, Set<() => void>>}
 */
const abortListeners = new WeakMap()

/** @this {AbortSignal} */
function dispatchAbort() {
  for (const listener of [...(abortListeners.get(this) ?? [])]) listener()
}

/**
 * Calls a listener when a signal aborts, until the returned function is called. `AbortSignal.any` would do, but it
 * is slower.
 * @param {Signals} signals
 * @param {(reason: unknown) => void} listener
 */
export function onAbort(signals, listener) {
  const present = signals.filter((signal) => signal != null)
  const check = () => {
    const aborted = present.find((signal) => signal.aborted)
    if (aborted) listener(aborted.reason)
  }
  for (const signal of present) {
    const listeners = abortListeners.get(signal) ?? new Set()
    if (listeners.size === 0) signal.addEventListener('abort', dispatchAbort)
    abortListeners.set(signal, listeners.add(check))
  }
  check()
  return () => {
    for (const signal of present) {
      const listeners = abortListeners.get(signal)
      if (listeners?.delete(check) && listeners.size === 0) signal.removeEventListener('abort', dispatchAbort)
    }
  }
}

/** Like an AbortController, but creates its signal only on demand, because that is slow in Node.js. */
export class Aborter {
  #aborted = false
  /** @type {Set<() => void>} */
  #listeners = new Set()

  get signal() {
    const controller = new AbortController()
    this.listen(() => controller.abort())
    return controller.signal
  }

  /**
   * Like `onAbort`.
   * @param {() => void} listener
   */
  listen(listener) {
    if (this.#aborted) listener()
    else this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  abort() {
    this.#aborted = true
    for (const listener of this.#listeners) listener()
    this.#listeners.clear()
  }
}

export const TIMED_OUT = Symbol('timed out')

/**
 * Waits for a promise until a signal aborts or the deadline passes. The work behind the promise continues.
 * @template T
 * @param {Promise<T>} promise
 * @param {Signals} signals
 * @returns {Promise<T | typeof TIMED_OUT>}
 */
export function waitFor(promise, signals, deadline = new Deadline(Infinity), { ref = true } = {}) {
  /** @type {NodeJS.Timeout | undefined} */
  let timer
  let stopListening = noop
  return new Promise((resolve, reject) => {
    const setTimer = () => {
      const delay = Math.min(Math.ceil(deadline.remaining), MAX_TIMER)
      timer = setTimeout(() => (deadline.passed ? resolve(TIMED_OUT) : setTimer()), delay)
      if (!ref) timer.unref?.()
    }
    if (deadline.remaining < Infinity) setTimer()
    stopListening = onAbort(signals, reject)
    promise.then(resolve, reject)
  }).finally(() => {
    clearTimeout(timer)
    stopListening()
  })
}

/**
 * @param {number} duration
 * @param {Signals} signals
 * @param {{ ref?: boolean }} [options] without ref, the pause doesn't keep Node.js running
 */
export const sleep = (duration, signals, options) =>
  waitFor(new Promise(noop), signals, new Deadline(duration), options)

/**
 * Returns a random delay that grows with the number of failures.
 * @param {number} failures
 */
export const backoff = (failures) => Math.min(20 * 1.3 ** failures, 500) * (0.5 + Math.random())

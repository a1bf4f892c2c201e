// Deadlines, waits and cancellation. All times are in milliseconds.

import { UnavailableError } from './errors.js'
import { nodejs } from './runtime.js'

export const MAX_TIMER = 2 ** 31 - 1 // setTimeout fires at once beyond this

/** Reads both clocks: the monotonic one may stand still while the machine is suspended, and the other can be set. */
export const now = () => ({ monotonic: performance.now(), wall: Date.now() })

/** A moment that has passed as soon as one of the clocks says so. */
export class Deadline {
  /** @param {number} duration */
  constructor(duration, start = now()) {
    this.duration = duration
    this.start = start
  }

  get remaining() {
    const elapsed = Math.max(performance.now() - this.start.monotonic, Date.now() - this.start.wall)
    return Math.max(0, this.duration - elapsed)
  }

  get passed() {
    return this.remaining === 0
  }
}

export const noop = () => {}

/** Returns a controller whose signal can have any number of listeners without a warning. */
export function sharedController() {
  const controller = new AbortController()
  nodejs?.getBuiltinModule('node:events').setMaxListeners(0, controller.signal)
  return controller
}

/** @typedef {(AbortSignal | undefined)[]} Signals */

/** @param {Signals} signals */
export function throwIfAborted(signals) {
  for (const signal of signals) signal?.throwIfAborted()
}

/**
 * Calls a listener when a signal aborts, until the returned function is called. `AbortSignal.any` would do, but it
 * leaks memory in Node.js 20 if a signal lives long.
 * @param {Signals} signals
 * @param {(reason: unknown) => void} listener
 */
export function onAbort(signals, listener) {
  const check = () => {
    const aborted = signals.find((signal) => signal?.aborted)
    if (aborted) listener(aborted.reason)
  }
  for (const signal of signals) signal?.addEventListener('abort', check)
  check()
  return () => signals.forEach((signal) => signal?.removeEventListener('abort', check))
}

/**
 * Waits for a promise until a signal aborts or the timeout passes. The work behind the promise continues.
 * @template T
 * @param {Promise<T>} promise
 * @param {Signals} signals
 * @returns {Promise<T>}
 */
export function waitFor(promise, signals, timeout = Infinity) {
  let cleanUp = noop
  return new Promise((resolve, reject) => {
    const expire = () => reject(new UnavailableError(`no node responded within ${timeout} ms`))
    const timer = timeout <= MAX_TIMER ? setTimeout(expire, timeout) : undefined
    const stopListening = onAbort(signals, reject)
    cleanUp = () => {
      clearTimeout(timer)
      stopListening()
    }
    promise.then(resolve, reject)
  }).finally(() => cleanUp())
}

/**
 * @param {number} duration
 * @param {Signals} signals
 */
export async function sleep(duration, signals, { ref = true } = {}) {
  /** @type {NodeJS.Timeout | undefined} */
  let timer
  const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, duration)))
  if (!ref) timer?.unref?.()
  await waitFor(elapsed, signals).finally(() => clearTimeout(timer))
}

/**
 * Returns a random delay that grows with the number of failures.
 * @param {number} failures
 */
export const backoff = (failures) => Math.min(20 * 1.3 ** failures, 500) * (0.5 + Math.random())

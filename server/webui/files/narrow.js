// Checks at run time for what the type checker can't prove.

/** @import { Failure } from '../types/api.js' */

// must returns a value that only a bug in the page could leave missing.
/** @template T @param {T} value */
export function must(value) {
  if (value === null || value === undefined) throw new TypeError('A value is missing. This is a bug in the page.')
  return value
}

// asFailure returns what a catch clause has caught as an error.
/** @param {unknown} thrown @returns {Failure} */
export const asFailure = (thrown) => (thrown instanceof Error ? thrown : new Error(String(thrown)))

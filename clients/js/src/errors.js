// The errors of the client, and their relation to the responses of a node.

/** @import * as api from '../doozer.js' */

/** @implements {api.DoozerError} */
export class DoozerError extends Error {
  name = 'DoozerError'

  /**
   * @param {string} message
   * @param {api.ErrorDetails} [details]
   */
  constructor(message, { code = '', path = '', rev = 0, cause } = {}) {
    super(message, cause === undefined ? {} : { cause })
    this.code = code
    this.path = path
    this.rev = rev
  }
}

export class NotFoundError extends DoozerError {
  name = 'NotFoundError'
}

export class ConflictError extends DoozerError {
  name = 'ConflictError'
}

export class DeniedError extends DoozerError {
  name = 'DeniedError'
}

export class UnavailableError extends DoozerError {
  name = 'UnavailableError'
}

export class UnknownOutcomeError extends DoozerError {
  name = 'UnknownOutcomeError'
}

export class LockLostError extends DoozerError {
  name = 'LockLostError'
}

export class BusyError extends DoozerError {
  name = 'BusyError'
}

/** A failed attempt that another node may serve. It never reaches the caller. */
export class RetryableError extends Error {
  /**
   * @param {string} message
   * @param {{ rejected?: boolean, timedOut?: boolean, delay?: number, cause?: unknown }} details
   */
  constructor(message, { rejected = false, timedOut = false, delay, cause }) {
    super(message, cause === undefined ? {} : { cause })
    /** Whether the attempt certainly changed nothing. */
    this.rejected = rejected
    this.timedOut = timedOut
    this.delay = delay
  }
}

/** @type {Record<number, typeof DoozerError>} */
const ERROR_CLASSES = { 403: DeniedError, 404: NotFoundError, 412: ConflictError, 421: DeniedError }

/** @param {{ status: number, code: string, detail: string, path?: string, rev?: number, retry_ms?: number }} problem */
export function errorFromProblem({ status, code, detail, path, rev, retry_ms: delay }) {
  // A node gives its advice as a URL, but the program has written only a glob.
  const message = detail.replace(
    /use \/v1\/\w+\?(glob=\S+)$/,
    (_, query) => `use '${new URLSearchParams(query).get('glob')}'`,
  )
  const error = new (ERROR_CLASSES[status] ?? DoozerError)(message, { code, path, rev })
  if (status !== 429 && status < 500) return error
  return new RetryableError(detail, { rejected: status === 429 || status === 503, delay, cause: error })
}

/**
 * @param {number} status
 * @param {Uint8Array} body
 * @param {string} url
 */
export function errorFromResponse(status, body, url) {
  const text = new TextDecoder().decode(body)
  try {
    const problem = JSON.parse(text)
    if (problem.code && problem.detail) return errorFromProblem({ ...problem, status })
  } catch {
    // The response is from a proxy, or from another kind of server.
  }
  const message = `HTTP status ${status} ${JSON.stringify(text.trim().slice(0, 100))}`
  if (status >= 500 || status === 408 || status === 429) return new RetryableError(message, {})
  if (status === 401 || status === 403) return new DeniedError(`${url}: ${message}`)
  return new DoozerError(`${url}: ${message}: check that this is the web port of a node`)
}

/**
 * @param {unknown} error
 * @param {string} code
 */
export const hasCode = (error, code) => error instanceof DoozerError && error.code === code

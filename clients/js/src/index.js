// The JavaScript client of doozer, for Node.js and browsers. MIT license.
// doozer.d.ts documents the API. The manual is docs/javascript.md in a checkout of doozer.

export { Client } from './client.js'
export {
  BusyError,
  ConflictError,
  DeniedError,
  DoozerError,
  LockLostError,
  NotFoundError,
  UnavailableError,
  UnknownOutcomeError,
} from './errors.js'
export { VERSION } from './version.js'

// The JavaScript client of doozer, for Node.js and browsers. MIT license.
// doozer.d.ts documents the API. Guide: https://github.com/doozer-store/doozer/blob/main/docs/javascript.md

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

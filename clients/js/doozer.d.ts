/// <reference lib="esnext.disposable" />

/** The version of the client, such as "0.1.0". */
export const VERSION: string

/** Strings and bytes are stored unchanged. Everything else is stored as JSON. */
export type Value = string | number | bigint | boolean | null | ArrayBuffer | ArrayBufferView | object

export interface ClientOptions {
  /** Path of a key file, or of a directory with tls.crt, tls.key and ca.crt. Node.js only. */
  key?: string
  /** Access token. Default: `$DOOZER_TOKEN`. */
  token?: string
  /** Path of a file with the cluster's certificate, for a client without a key. Node.js only. */
  ca?: string
  /**
   * Milliseconds after which a call gives up, including all retries. They start again while the call waits behind calls
   * of this client that the store serves. Default: 10000.
   */
  timeout?: number
  /** Milliseconds without a heartbeat after which other clients take over this client's locks. Default: 15000. */
  ttl?: number
  /** Whether to also use the other nodes that the cluster lists. Default: true in Node.js, false in browsers. */
  discover?: boolean
  /** Receives errors of background work, such as a lost session. Default: `console.warn`. */
  onError?: (error: unknown) => void
  /** Sends the requests, instead of `node:http` or the global `fetch`. */
  fetch?: (url: string, init: RequestInit) => Promise<Response>
}

export interface Abortable {
  /** Rejects the call with the signal's reason, or with an {@link UnknownOutcomeError} if a write is on its way. */
  signal?: AbortSignal
}

export interface GetOptions extends Abortable {
  /** Read the store as it was at this rev. */
  rev?: number
}

export interface UpdateOptions extends Abortable {
  /** Reason for the change, for the history. */
  message?: string
}

export interface WriteOptions extends UpdateOptions {
  /** Write only if the file has not changed since this rev. 0 requires a missing file. */
  ifRev?: number
}

/** Changes that are applied together at one rev, or not at all. */
export interface Transaction {
  /** New values by path. */
  set?: Record<string, Value>
  /** Paths of files to delete. */
  delete?: string[]
  /**
   * Revs by path. Each file must not have changed since its rev. 0 requires a missing file.
   * A key such as `/app/**` covers a whole directory: use the `rev` of a list.
   */
  unchanged?: Record<string, number>
}

/** A file at one rev. */
export interface StoredFile {
  readonly path: string
  /** Rev of the file's last change. */
  readonly rev: number
  /** Rev of the file's creation. */
  readonly created: number
  /** Number of writes since the creation, from 1. */
  readonly version: number
  readonly value: Uint8Array
  /** The value as a string. Throws a `TypeError` if it is not UTF-8. */
  readonly text: string
  json<T = unknown>(): T
}

/** The state of the watched files after a change. */
export interface Snapshot {
  readonly rev: number
  /** All matching files, by path. */
  readonly files: ReadonlyMap<string, StoredFile>
  /** Paths of the files that were created, changed or deleted since the previous snapshot. */
  readonly changed: readonly string[]
}

export interface WatchOptions extends Abortable {
  /** Omits the warning that a path without wildcards has no file at the start. */
  missingOk?: boolean
  /** Milliseconds to wait for each snapshot. Then `next` rejects with an error named `TimeoutError`. Default: no limit. */
  timeout?: number
}

/** Snapshots in order. After a timeout, `next` can be called again and misses nothing. A loop over it closes it. */
export interface Watch extends AsyncGenerator<Snapshot, void, undefined>, AsyncDisposable {
  /** Closes the watch. A pending `next`, or a loop, ends without an error. */
  return(value?: void | PromiseLike<void>): Promise<IteratorResult<Snapshot, void>>
}

export interface FollowOptions<T = Snapshot> extends Abortable {
  /**
   * Called with the first state and after each change, one call at a time. A slow one skips to the current state. Its
   * errors go to `onError`.
   */
  onChange?: (state: T) => unknown
  /** As in `WatchOptions`. Only `follow` has it. */
  missingOk?: T extends Snapshot ? boolean : never
}

/** State that stays up to date. It keeps a Node.js process running until it is closed. */
export interface Live extends Disposable {
  /** Milliseconds since a node last confirmed the state: at most about 1000, unless no node responds. */
  readonly age: number
  /** Stops the updates. The last state remains. */
  close(): void
}

/** Files by path. */
export interface LiveFiles extends ReadonlyMap<string, StoredFile>, Live {}

export interface LiveService extends Live {
  /** Sorted by address. Each change replaces the array. */
  readonly instances: readonly Member[]
}

export interface Leader {
  /** What the leader has published, such as its address. */
  readonly value: string
  /** Fencing token of its leadership. */
  readonly token: number
}

export interface LiveLeader extends Live {
  /** Null if there is none. A dead leader remains until another takes over, or the cluster removes it. */
  readonly leader: Leader | null
}

export interface LeadOptions extends Abortable {
  /** Milliseconds to wait before a {@link BusyError}. 0 tries once. Default: no limit. */
  wait?: number
}

export interface LockOptions extends LeadOptions {
  /** Makes it a read-write lock. */
  mode?: 'read' | 'write'
  /** Makes it a semaphore with this many holders. */
  limit?: number
  /** Reason for holding the lock, which `doozer locks` shows. */
  why?: string
}

/** A lock or a leadership that this client has acquired. */
export interface Lock extends AsyncDisposable {
  readonly name: string
  /** Fencing token. It is larger than the token of every earlier holder. */
  readonly token: number
  /** Whether the lock is held now. It checks the clock, so it is correct even after the event loop was blocked. */
  readonly held: boolean
  /** Aborts on release, or with a {@link LockLostError} before another client can acquire the lock. */
  readonly signal: AbortSignal
  /** Like {@link Client.set}, but the store rejects the write if the lock was lost. */
  set(path: string, value: Value, options?: WriteOptions): Promise<number>
  /** Like {@link Client.txn}, but the store rejects the transaction if the lock was lost. */
  txn(transaction: Transaction, options?: UpdateOptions): Promise<number>
  /** Releases the lock. Rejects with a {@link LockLostError} if it was lost before. Further calls do nothing. */
  release(): Promise<void>
}

export interface JoinOptions extends Abortable {
  /** Information for the clients of the service, such as a zone. */
  meta?: Record<string, string>
}

/** An instance of a service that this client has registered. It joins again after a lost session. */
export interface Registration extends AsyncDisposable {
  leave(): Promise<void>
}

export interface Member {
  /** `host:port` */
  readonly addr: string
  readonly meta: Readonly<Record<string, string>>
}

/** A client of one doozer cluster. It connects when it is first used. */
export class Client implements AsyncDisposable {
  /**
   * @param uri URLs of nodes, as an array or separated by commas, or the path of a key file. In a browser, the default
   *   is the origin of the page. In Node.js it is `$DOOZER_URI`, then `~/.config/doozer/key`, then the local node.
   */
  constructor(uri?: string | URL | readonly (string | URL)[], options?: ClientOptions)
  constructor(options: ClientOptions)

  /** Reads a file. Resolves to null if it does not exist. */
  get(path: string, options?: GetOptions): Promise<StoredFile | null>

  /** Reads the files that match a glob such as `/app/**`, all at one rev. */
  list(glob: string, options?: GetOptions): Promise<Map<string, StoredFile> & { readonly rev: number }>

  /** Writes a file and resolves to the rev of the change. Writes are applied in the order of the calls. */
  set(path: string, value: Value, options?: WriteOptions): Promise<number>

  /** Deletes a file and resolves to the rev of the change. Rejects with a {@link NotFoundError} if it is missing. */
  delete(path: string, options?: WriteOptions): Promise<number>

  /** Replaces a file by the result of `change`, which is called again if another client writes in between. */
  update(
    path: string,
    change: (file: StoredFile | null) => Value | Promise<Value>,
    options?: UpdateOptions,
  ): Promise<number>

  /** Applies a transaction and resolves to its rev. */
  txn(transaction: Transaction, options?: UpdateOptions): Promise<number>

  /** Yields the files that match a glob, at once and after each change. It continues on another node if one fails. */
  watch(glob: string, options?: WatchOptions): Watch

  /** Reads the files that match a glob and keeps them up to date. `signal` also closes them. */
  follow(glob: string, options?: FollowOptions): Promise<LiveFiles>

  /**
   * Waits for a lock, calls `callback`, releases the lock, and resolves to the callback's result. Rejects with a
   * {@link LockLostError} if the lock was lost in between. If the callback has thrown too, its error is the `cause`.
   * Locks are not reentrant.
   */
  lock<T>(name: string, callback: (lock: Lock) => T): Promise<Awaited<T>>
  lock<T>(name: string, options: LockOptions, callback: (lock: Lock) => T): Promise<Awaited<T>>
  /** Waits for a lock. The caller must release it. */
  lock(name: string, options?: LockOptions): Promise<Lock>

  /** Like {@link lock}, for an election. The leader publishes `value`, such as its address. */
  lead<T>(name: string, value: string, callback: (lock: Lock) => T): Promise<Awaited<T>>
  lead<T>(name: string, value: string, options: LeadOptions, callback: (lock: Lock) => T): Promise<Awaited<T>>
  lead(name: string, value: string, options?: LeadOptions): Promise<Lock>

  /** Resolves to the value that the leader of an election has published, or to null if there is no leader. */
  leader(name: string, options?: Abortable): Promise<string | null>

  /** Reads the leader of an election and keeps it up to date. */
  followLeader(name: string, options?: FollowOptions<Leader | null>): Promise<LiveLeader>

  /** Registers `host:port` as an instance of a service. */
  join(name: string, addr: string, options?: JoinOptions): Promise<Registration>

  /** Resolves to the instances of a service, sorted by address. */
  members(name: string, options?: Abortable): Promise<Member[]>

  /** Reads the instances of a service and keeps them up to date. */
  followService(name: string, options?: FollowOptions<readonly Member[]>): Promise<LiveService>

  /** Releases all locks and registrations. After that, pending calls and watches reject with the code `CLOSED`. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface ErrorDetails {
  code?: string
  path?: string
  rev?: number
  cause?: unknown
}

/** Base class of all errors of this package, except for the `TypeError` of an invalid argument. */
export class DoozerError extends Error {
  constructor(message: string, details?: ErrorDetails)
  /** Error code of the node, such as `BAD_PATH`, or an empty string. */
  readonly code: string
  /** Path of the file in question, or an empty string. */
  readonly path: string
  /** Current rev of that file, or 0. */
  readonly rev: number
}

/** The file does not exist. */
export class NotFoundError extends DoozerError {}
/** A condition failed, or a lock is in use with another mode or limit. */
export class ConflictError extends DoozerError {}
/** The key or token is unknown, or lacks the permission. */
export class DeniedError extends DoozerError {}
/** No node could serve the request in time. Nothing was changed. */
export class UnavailableError extends DoozerError {}
/** The write may or may not have been applied. */
export class UnknownOutcomeError extends DoozerError {}
/** Another client may hold the lock by now. */
export class LockLostError extends DoozerError {}
/** The lock did not become free within `wait`. */
export class BusyError extends DoozerError {}

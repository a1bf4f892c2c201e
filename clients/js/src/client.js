// The calls of the API.

import {
  checkFunction,
  checkInteger,
  checkOptions,
  checkPath,
  checkString,
  entriesOf,
  fileRoute,
  nameRoute,
  optionsAndCallback,
  requiredRev,
} from './arguments.js'
import { ConflictError, DoozerError, NotFoundError } from './errors.js'
import { StoredFile, toBytes } from './file.js'
import { followFiles, followLeader, followService, leaderPath } from './follow.js'
import { hold, Lock } from './lock.js'
import { Queues } from './queue.js'
import { Registration } from './registration.js'
import { classOf } from './runtime.js'
import { Sessions } from './session.js'
import { backoff, MAX_TIMER, now, since, sleep } from './time.js'
import { jsonBody, Transport } from './transport.js'
import { Watch } from './watch.js'
import { Writer } from './writer.js'

/** @import * as api from '../doozer.js' */
/** @import { FileJSON } from './file.js' */
/** @import { Call } from './transport.js' */

const DEFAULT_TIMEOUT = 10_000
const DEFAULT_TTL = 15_000

/**
 * What watches, locks and registrations need from their client.
 * @typedef {object} Owner
 * @property {Transport} transport
 * @property {Sessions} sessions
 * @property {api.Client['txn']} txn
 * @property {<T>(body: () => Promise<T>) => Promise<T>} call runs a call of the API
 * @property {(error: unknown) => void} report
 * @property {AbortSignal} closed
 */

/** @implements {api.Client} */
export class Client {
  #transport
  #writer
  /** @type {Owner} */
  #owner
  #closed = new AbortController()
  /** @type {Promise<void> | undefined} */
  #closing
  /** Updates of one file take turns, because they would only conflict. */
  #updates = new Queues()

  /**
   * @param {unknown} [uri]
   * @param {api.ClientOptions} [options]
   */
  constructor(uri, options) {
    if (!options && classOf(uri) === 'Object') [uri, options] = [undefined, Object(uri)]
    options = checkOptions(options ?? {}, ['key', 'token', 'ca', 'timeout', 'ttl', 'discover', 'onError', 'fetch'])
    const timeout = checkInteger(options.timeout ?? DEFAULT_TIMEOUT, 'timeout (milliseconds)', 1, MAX_TIMER)
    const ttl = checkInteger(options.ttl ?? DEFAULT_TTL, 'ttl (milliseconds)', 1000, 3_600_000)
    const onError = options.onError ?? ((error) => console.warn('doozer:', error))
    /** @param {unknown} error */
    const report = (error) => queueMicrotask(() => onError(error))
    const closed = this.#closed.signal
    const transport = (this.#transport = new Transport(uri, { ...options, timeout }))
    this.#writer = new Writer(transport)
    this.#owner = {
      transport,
      sessions: new Sessions(transport, ttl, report, closed),
      txn: (transaction, options) => this.txn(transaction, options),
      call: (body) => this.#call(body),
      report,
      closed,
    }
  }

  /**
   * Runs a call of the API. While the client closes, errors wait until the callers of `close` have continued. Otherwise
   * the calls that it interrupts would crash a program that is about to exit, before its locks are released.
   * @template T
   * @param {() => Promise<T>} body
   */
  async #call(body) {
    try {
      return await body()
    } catch (error) {
      await this.#closing?.then(() => sleep(0, []))
      throw error
    }
  }

  /**
   * Returns what ends a call that begins now.
   * @param {api.Abortable} options
   */
  #limits({ signal }) {
    return { signals: [signal, this.#closed.signal], timeout: this.#transport.startTimeout() }
  }

  /** @type {api.Client['get']} */
  get(path, options = {}) {
    return this.#call(() => {
      const { rev } = checkOptions(options, ['rev', 'signal'])
      return this.#get(path, { query: { rev }, ...this.#limits(options) })
    })
  }

  /**
   * @param {string} path
   * @param {Omit<Call, 'route'>} call
   */
  async #get(path, call) {
    try {
      const { body, header } = await this.#transport.read({ route: fileRoute(path), ...call })
      const rev = Number(header('etag')?.match(/^(?:W\/)?"(\d+)/)?.[1])
      if (!rev) throw new DoozerError(`${path}: the response has no rev in its ETag: check the address and proxy`)
      const created = Number(header('doozer-created') ?? 0)
      const version = Number(header('doozer-version') ?? 0)
      return new StoredFile(path, rev, body, { created, version })
    } catch (error) {
      if (error instanceof NotFoundError) return null
      throw error
    }
  }

  /** @type {api.Client['list']} */
  list(glob, options = {}) {
    return this.#call(async () => {
      const query = { glob: checkString(glob, 'glob'), values: true, rev: checkOptions(options, ['rev', 'signal']).rev }
      /** @type {{ files: FileJSON[], rev: number }} */
      const { files, rev } = (await this.#transport.read({ route: '/v1/list', query, ...this.#limits(options) })).json()
      const listed = Object.assign(new Map(files.map((file) => [file.path, StoredFile.from(file)])), { rev })
      return Object.defineProperty(listed, 'rev', { enumerable: false }) // it equals a plain Map
    })
  }

  /** @type {api.Client['set']} */
  set(path, value, options = {}) {
    return this.#call(() => this.#writeFile('PUT', path, toBytes(value), options))
  }

  /** @type {api.Client['delete']} */
  delete(path, options = {}) {
    return this.#call(() => this.#writeFile('DELETE', path, undefined, options))
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {Call['body']} body
   * @param {api.WriteOptions} options
   * @param {Pick<Call, 'signals' | 'timeout'>} [limits]
   */
  #writeFile(method, path, body, options, limits) {
    const rev = requiredRev(options)
    /** @type {Record<string, string>} */
    const headers = rev === undefined ? {} : rev === 0 ? { 'if-none-match': '*' } : { 'if-match': `"${rev}"` }
    const query = { message: options.message }
    return this.#writer.write({
      method,
      route: fileRoute(path),
      query,
      headers,
      body,
      ...(limits ?? this.#limits(options)),
    })
  }

  /** @type {api.Client['update']} */
  update(path, change, options = {}) {
    return this.#call(() => {
      checkFunction(change, 'the second argument')
      const limits = this.#limits(checkOptions(options, ['message', 'signal']))
      const { signals, timeout } = limits
      const task = async () => {
        for (let conflicts = 0; ; conflicts++) {
          const file = await this.#get(path, limits)
          const called = now()
          const value = toBytes(await change(file))
          timeout.postpone(since(called)) // the program's own time doesn't count
          try {
            return await this.#writeFile('PUT', path, value, { ...options, ifRev: file?.rev ?? 0 }, limits)
          } catch (error) {
            const pause = backoff(conflicts)
            if (!(error instanceof ConflictError) || pause >= timeout.remaining) throw error
            await sleep(pause, signals)
          }
        }
      }
      // The earlier updates end by their own timeouts, unless their functions are slow.
      return this.#updates.use(path, (queue) => queue.run(task, signals, timeout, { patient: true }))
    })
  }

  /** @type {api.Client['txn']} */
  txn(transaction, options = {}) {
    return this.#call(() => {
      const { set = {}, delete: paths = [], unchanged = {} } = checkOptions(transaction, ['set', 'delete', 'unchanged'])
      const { message } = checkOptions(options, ['message', 'signal'])
      const conditions = entriesOf(unchanged, 'unchanged').map(([path, rev]) => {
        checkPath(path)
        checkInteger(rev, `the rev of ${path} (0 for a missing file)`)
        if (path.endsWith('**')) return { path, dir_rev: rev }
        return rev === 0 ? { path, missing: true } : { path, rev }
      })
      const changes = [
        ...paths.map((path) => ({ del: checkPath(path) })),
        ...entriesOf(set, 'set').map(([path, value]) => ({
          set: checkPath(path),
          value_base64: toBytes(value).toBase64(),
        })),
      ]
      const body = jsonBody({ if: conditions, do: changes, message })
      return this.#writer.write({ method: 'POST', route: '/v1/txn', ...body, ...this.#limits(options) })
    })
  }

  /** @type {api.Client['watch']} */
  watch(glob, options = {}) {
    return new Watch(this.#owner, checkString(glob, 'glob'), checkOptions(options, ['timeout', 'missingOk', 'signal']))
  }

  /** @type {api.Client['follow']} */
  follow(glob, options = {}) {
    return this.#call(() =>
      followFiles(this.#owner, checkString(glob, 'glob'), checkOptions(options, ['onChange', 'missingOk', 'signal'])),
    )
  }

  /** @type {api.Client['followService']} */
  followService(name, options = {}) {
    return this.#call(() => followService(this.#owner, name, checkOptions(options, ['onChange', 'signal'])))
  }

  /** @type {api.Client['followLeader']} */
  followLeader(name, options = {}) {
    return this.#call(() => followLeader(this.#owner, name, checkOptions(options, ['onChange', 'signal'])))
  }

  /**
   * @param {string} name
   * @param {any[]} rest
   * @returns {Promise<any>}
   */
  lock(name, ...rest) {
    return this.#call(async () => {
      const [options, callback] = optionsAndCallback(rest)
      const { mode, limit, why } = checkOptions(options, ['mode', 'limit', 'why', 'wait', 'signal'])
      if (mode && limit && limit > 1) throw new TypeError("a read-write lock can't have a limit: omit mode or limit")
      const lock = await Lock.acquire(this.#owner, name, { mode, limit, why }, options)
      return callback ? hold(lock, callback) : lock
    })
  }

  /**
   * @param {string} name
   * @param {string} value
   * @param {any[]} rest
   * @returns {Promise<any>}
   */
  lead(name, value, ...rest) {
    return this.#call(async () => {
      const fields = { mode: 'election', value: checkString(value, 'value') }
      const [options, callback] = optionsAndCallback(rest)
      const lock = await Lock.acquire(this.#owner, name, fields, checkOptions(options, ['wait', 'signal']))
      return callback ? hold(lock, callback) : lock
    })
  }

  /** @type {api.Client['leader']} */
  leader(name, options = {}) {
    return this.#call(async () => {
      const file = await this.#get(leaderPath(name), this.#limits(checkOptions(options, ['signal'])))
      return file && (Object(file.json()).value ?? '')
    })
  }

  /** @type {api.Client['join']} */
  join(name, addr, options = {}) {
    return this.#call(() => {
      const { meta, signal } = checkOptions(options, ['meta', 'signal'])
      const entries = entriesOf(meta ?? {}, 'meta').filter(([, text]) => text != null)
      for (const [key, text] of entries) checkString(text, `meta.${key}`)
      const fields = { addr: checkString(addr, 'addr'), meta: Object.fromEntries(entries) }
      return new Registration(this.#owner, name, fields).join(signal)
    })
  }

  /** @type {api.Client['members']} */
  members(name, options = {}) {
    return this.#call(async () => {
      const call = { route: nameRoute('services', name), ...this.#limits(checkOptions(options, ['signal'])) }
      /** @type {{ instances: { addr: string, meta?: Record<string, string> }[] }} */
      const { instances } = (await this.#transport.read(call)).json()
      return instances.map(({ addr, meta = {} }) => ({ addr, meta }))
    })
  }

  close() {
    this.#closed.abort(new DoozerError('the client is closed', { code: 'CLOSED' }))
    return (this.#closing ??= this.#owner.sessions.close().then(() => this.#transport.close()))
  }

  [Symbol.asyncDispose]() {
    return this.close()
  }
}

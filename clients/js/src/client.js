// The calls of the API.

import { checkInteger, checkOptions, checkString, entriesOf, fileRoute, nameRoute, requiredRev } from './arguments.js'
import { ConflictError, DoozerError, LockLostError, NotFoundError } from './errors.js'
import { StoredFile, toBase64, toBytes } from './file.js'
import { hold, Lock } from './lock.js'
import { Queue } from './queue.js'
import { Registration } from './registration.js'
import { Session } from './session.js'
import { backoff, MAX_TIMER, noop, sharedController, sleep } from './time.js'
import { jsonBody, Transport } from './transport.js'
import { applyEvents, LiveFiles, watchEvents } from './watch.js'
import { Writer } from './writer.js'

/** @import * as api from '../doozer.js' */
/** @import { FileJSON } from './file.js' */
/** @import { Owner } from './place.js' */
/** @import { Deadline, Signals } from './time.js' */
/** @import { Call } from './transport.js' */

const DEFAULT_TIMEOUT = 10_000
const DEFAULT_TTL = 15_000

/** @implements {api.Client} */
export class Client {
  #transport
  #writer
  #ttl
  #onError
  /** @type {Owner} */
  #owner
  #closed = sharedController()
  /**
   * Updates of one file take turns, because they would only conflict.
   * @type {Map<string, Queue>}
   */
  #updates = new Map()
  /** @type {Session | undefined} */
  #session
  /** @type {Promise<Session> | undefined} */
  #opening

  /**
   * @param {unknown} [uri]
   * @param {api.ClientOptions} [options]
   */
  constructor(uri, options) {
    if (!options && Object.prototype.toString.call(uri) === '[object Object]') [uri, options] = [undefined, Object(uri)]
    options = checkOptions(options ?? {}, ['key', 'token', 'ca', 'timeout', 'ttl', 'discover', 'onError', 'fetch'])
    const timeout = checkInteger(options.timeout ?? DEFAULT_TIMEOUT, 'timeout (milliseconds)', 1, MAX_TIMER)
    this.#ttl = checkInteger(options.ttl ?? DEFAULT_TTL, 'ttl (milliseconds)', 1000, 3_600_000)
    this.#onError = options.onError ?? ((error) => console.warn('doozer:', error))
    this.#transport = new Transport(uri, { ...options, timeout })
    this.#writer = new Writer(this.#transport)
    this.#owner = {
      session: () => this.#currentSession(),
      txn: (transaction, options) => this.txn(transaction, options),
      report: (error) => queueMicrotask(() => this.#onError(error)),
      closed: this.#closed.signal,
      timeout,
    }
  }

  /**
   * @param {api.Abortable} options
   * @returns {Signals}
   */
  #signals({ signal }) {
    return [signal, this.#closed.signal]
  }

  /** @type {api.Client['get']} */
  async get(path, options = {}) {
    const { rev } = checkOptions(options, ['rev', 'signal'])
    return this.#get(path, { query: { rev }, signals: this.#signals(options) })
  }

  /**
   * @param {string} path
   * @param {Omit<Call, 'route'>} call
   */
  async #get(path, call) {
    try {
      const { body, etag } = await this.#transport.request({ ...call, route: fileRoute(path) })
      const rev = Number(etag?.match(/^(?:W\/)?"(\d+)/)?.[1])
      if (!rev) throw new DoozerError(`${path}: the response has no rev in its ETag: check the address and proxy`)
      return new StoredFile(path, rev, body)
    } catch (error) {
      if (error instanceof NotFoundError) return null
      throw error
    }
  }

  /** @type {api.Client['list']} */
  async list(glob, options = {}) {
    const query = { glob: checkString(glob, 'glob'), values: true, rev: checkOptions(options, ['rev', 'signal']).rev }
    const reply = await this.#transport.request({ route: '/v1/list', query, signals: this.#signals(options) })
    /** @type {FileJSON[]} */
    const files = reply.json().files
    return new Map(files.map((file) => [file.path, StoredFile.from(file)]))
  }

  /** @type {api.Client['set']} */
  async set(path, value, options = {}) {
    return this.#writeFile('PUT', path, toBytes(value), options)
  }

  /** @type {api.Client['delete']} */
  async delete(path, options = {}) {
    return this.#writeFile('DELETE', path, undefined, options)
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {Call['body']} body
   * @param {api.WriteOptions} options
   */
  #writeFile(method, path, body, options) {
    const rev = requiredRev(options)
    /** @type {Record<string, string>} */
    const headers = rev === undefined ? {} : rev === 0 ? { 'if-none-match': '*' } : { 'if-match': `"${rev}"` }
    const query = { message: options.message }
    return this.#writer.write({ method, route: fileRoute(path), query, headers, body, signals: this.#signals(options) })
  }

  /** @type {api.Client['update']} */
  async update(path, change, options = {}) {
    const signals = this.#signals(checkOptions(options, ['message', 'signal']))
    const queue = this.#updates.get(path) ?? new Queue()
    this.#updates.set(path, queue)
    /** @param {Deadline} deadline */
    const task = async (deadline) => {
      for (let conflicts = 0; ; conflicts++) {
        const file = await this.#get(path, { signals, deadline: conflicts === 0 ? deadline : undefined })
        const value = await change(file)
        try {
          return await this.set(path, value, { ...options, ifRev: file?.rev ?? 0 })
        } catch (error) {
          if (!(error instanceof ConflictError) || deadline.passed) throw error
        }
        await sleep(backoff(conflicts), signals)
      }
    }
    return queue.run(task, signals, this.#transport.timeout).finally(() => {
      if (queue.size === 0 && this.#updates.get(path) === queue) this.#updates.delete(path)
    })
  }

  /** @type {api.Client['txn']} */
  async txn(transaction, options = {}) {
    const {
      set = {},
      delete: deletions = [],
      unchanged = {},
    } = checkOptions(transaction, ['set', 'delete', 'unchanged'])
    const { message } = checkOptions(options, ['message', 'signal'])
    if (!Array.isArray(deletions)) throw new TypeError('delete must be an array of paths')
    const conditions = entriesOf(unchanged).map(([path, rev]) =>
      checkInteger(rev, `the rev of ${path} (0 for a missing file)`) === 0 ? { path, missing: true } : { path, rev },
    )
    const changes = [
      ...deletions.map((path) => ({ del: path })),
      ...entriesOf(set).map(([path, value]) => ({ set: path, value_base64: toBase64(toBytes(value)) })),
    ]
    const body = jsonBody({ if: conditions, do: changes, message })
    return this.#writer.write({ method: 'POST', route: '/v1/txn', ...body, signals: this.#signals(options) })
  }

  /** @type {api.Client['watch']} */
  async *watch(glob, options = {}) {
    const signals = this.#signals(checkOptions(options, ['signal']))
    const files = new Map()
    for await (const step of applyEvents(watchEvents(this.#transport, glob, signals, this.#owner.report), files)) {
      yield { ...step, files: new Map(files) }
    }
  }

  /** @type {api.Client['follow']} */
  async follow(glob, options = {}) {
    const { onChange } = checkOptions(options, ['onChange', 'signal'])
    const { report } = this.#owner
    const controller = new AbortController()
    const signals = [controller.signal, ...this.#signals(options)]
    const isClosed = () => signals.some((signal) => signal?.aborted)
    const files = new LiveFiles(controller)
    const start = () => applyEvents(watchEvents(this.#transport, glob, signals, report), files)
    /** @param {Omit<api.Snapshot, 'files'>} step */
    const notify = async (step) => onChange?.({ ...step, files: new Map(files) })

    let steps = start()
    const first = await steps.next()
    const keepUp = async () => {
      if (first.value) await notify(first.value).catch(report)
      // Even an error such as a missing permission may be corrected later.
      for (; !isClosed(); steps = start()) {
        try {
          for await (const step of steps) if (step.changed.length > 0) await notify(step).catch(report)
        } catch (error) {
          if (!isClosed()) report(error)
          await sleep(this.#transport.timeout, signals).catch(noop)
        }
      }
    }
    keepUp()
    return files
  }

  /**
   * @param {string} name
   * @param {any[]} rest
   * @returns {Promise<any>}
   */
  async lock(name, ...rest) {
    const [options = {}, callback] = typeof rest[0] === 'function' ? [{}, rest[0]] : rest
    const { mode, limit, why } = checkOptions(options, ['mode', 'limit', 'why', 'wait', 'signal'])
    if (![undefined, 'read', 'write'].includes(mode)) throw new TypeError(`mode must be read or write, not ${mode}`)
    if (limit !== undefined) checkInteger(limit, 'limit', 1)
    const lock = await Lock.acquire(this.#owner, name, { mode, limit, why }, options)
    return callback ? hold(lock, callback) : lock
  }

  /**
   * @param {string} name
   * @param {string} value
   * @param {any[]} rest
   * @returns {Promise<any>}
   */
  async lead(name, value, ...rest) {
    const [options = {}, callback] = typeof rest[0] === 'function' ? [{}, rest[0]] : rest
    const fields = { mode: 'election', value: checkString(value, 'value') }
    const lock = await Lock.acquire(this.#owner, name, fields, checkOptions(options, ['wait', 'signal']))
    return callback ? hold(lock, callback) : lock
  }

  /** @type {api.Client['leader']} */
  async leader(name, options = {}) {
    const file = await this.get(`/lock/${checkString(name, 'name')}/val`, checkOptions(options, ['signal']))
    return file && (Object(file.json()).value ?? '')
  }

  /** @type {api.Client['join']} */
  async join(name, addr, options = {}) {
    const { meta, signal } = checkOptions(options, ['meta', 'signal'])
    return new Registration(this.#owner, name, { addr: checkString(addr, 'addr'), meta: { ...meta } }).join(signal)
  }

  /** @type {api.Client['members']} */
  async members(name, options = {}) {
    const signals = this.#signals(checkOptions(options, ['signal']))
    /** @type {{ instances: { addr: string, meta?: Record<string, string> }[] }} */
    const { instances } = (await this.#transport.request({ route: nameRoute('services', name), signals })).json()
    return instances.map(({ addr, meta = {} }) => ({ addr, meta }))
  }

  async #currentSession() {
    if (this.#session?.alive) return this.#session
    this.#opening ??= new Session(this.#transport, this.#ttl, this.#owner.report)
      .open(this.#closed.signal)
      .then((session) => (this.#session = session))
      .finally(() => (this.#opening = undefined))
    return this.#opening
  }

  async close() {
    this.#closed.abort(new DoozerError('the client is closed', { code: 'CLOSED' }))
    if (this.#opening) await this.#opening.catch(noop)
    await this.#session?.close(new LockLostError('the client was closed, which released its locks', { code: 'CLOSED' }))
    this.#transport.close()
  }

  [Symbol.asyncDispose]() {
    return this.close()
  }
}

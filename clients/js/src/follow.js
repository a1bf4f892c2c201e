// Files, services and leaders that stay up to date.

import { checkName, nameRoute } from './arguments.js'
import { classOf, noop } from './runtime.js'
import { isAborted, now, since, sleep } from './time.js'
import { applyEvents, warnIfMissing, watchEvents } from './watch.js'

/** @import * as api from '../doozer.js' */
/** @import { Owner } from './client.js' */
/** @import { StoredFile } from './file.js' */

// A node removes the dead instances of a service only for a minute after a client has listed them.
const LIST_INTERVAL = 20_000

/** Keeps the files that match a glob up to date, until it is closed. */
class Follower {
  #owner
  #glob
  #controller = new AbortController()
  #lastEvent = now()

  /**
   * @param {Owner} owner
   * @param {string} glob
   * @param {AbortSignal | undefined} signal
   */
  constructor(owner, glob, signal) {
    this.#owner = owner
    this.#glob = glob
    this.signals = [this.#controller.signal, signal, owner.closed]
  }

  get age() {
    return since(this.#lastEvent)
  }

  /**
   * Resolves when the first files have arrived.
   * @param {Map<string, StoredFile>} files
   * @param {(step: Omit<api.Snapshot, 'files'>) => void} onStep must be quick, since the watch waits for it
   */
  async start(files, onStep) {
    const { signals } = this
    const { report, transport } = this.#owner
    let steps = applyEvents(this.#events(), files)
    const first = await steps.next()
    if (first.value) onStep(first.value)
    const keepUp = async () => {
      // Even an error such as a missing permission may be corrected later.
      for (; !isAborted(signals); steps = applyEvents(this.#events(), files)) {
        try {
          for await (const step of steps) if (step.changed.length > 0) onStep(step)
        } catch (error) {
          if (!isAborted(signals)) report(error)
          await sleep(transport.timeout, signals).catch(noop)
        }
      }
    }
    keepUp()
  }

  /**
   * Returns a function that requests a call of callback. There is one call at a time, and all requests during a call
   * get a single further one.
   * @param {() => unknown} callback
   */
  notifier(callback) {
    let isDue = false
    let isRunning = false
    const call = async () => callback()
    return async () => {
      isDue = true
      if (isRunning) return
      isRunning = true
      while (isDue && !isAborted(this.signals)) {
        isDue = false
        await call().catch(this.#owner.report)
        await sleep(0, this.signals).catch(noop) // the watch catches up if the call has blocked the event loop
      }
      isRunning = false
    }
  }

  async *#events() {
    for await (const event of watchEvents(this.#owner, this.#glob, this.signals)) {
      this.#lastEvent = now()
      yield event
    }
  }

  close() {
    this.#controller.abort()
  }
}

/**
 * @extends {Map<string, StoredFile>}
 * @implements {api.LiveFiles}
 */
class LiveFiles extends Map {
  #follower

  /** @param {Follower} follower */
  constructor(follower) {
    super()
    this.#follower = follower
  }

  get age() {
    return this.#follower.age
  }

  close() {
    this.#follower.close()
  }

  [Symbol.dispose]() {
    this.close()
  }
}

/**
 * @param {Owner} owner
 * @param {string} glob
 * @param {api.FollowOptions} options
 */
export async function followFiles(owner, glob, { onChange, missingOk, signal }) {
  const follower = new Follower(owner, glob, signal)
  const files = new LiveFiles(follower)
  let rev = 0
  /** @type {Set<string>} */
  const unseen = new Set()
  const notify = follower.notifier(() => {
    const changed = [...unseen]
    unseen.clear()
    return onChange?.({ rev, changed, files: new Map(files) })
  })
  await follower.start(files, (step) => {
    if (!onChange) return
    rev = step.rev
    for (const path of step.changed) unseen.add(path)
    notify()
  })
  if (!missingOk) warnIfMissing(glob, files)
  return files
}

/**
 * Returns an object whose property is a value that is derived from files. Changes of the files that leave the value as
 * it is are ignored.
 * @template {string} Property
 * @template T
 * @param {Follower} follower
 * @param {Property} property
 * @param {(files: StoredFile[]) => T} derive
 * @param {(value: T) => unknown} [onChange]
 */
async function followValue(follower, property, derive, onChange) {
  const close = () => follower.close()
  const live = {
    get age() {
      return follower.age
    },
    close,
    [Symbol.dispose]: close,
  }
  const files = new Map()
  const result = /** @type {api.Live & Record<Property, T>} */ (live)
  let current = '' // the value as text
  let notified = ''
  const notify = follower.notifier(() => {
    if (notified === current) return
    notified = current
    return onChange?.(result[property])
  })
  await follower.start(files, () => {
    const value = derive([...files.values()])
    const text = JSON.stringify(value)
    if (text === current) return
    current = text
    Object.assign(live, { [property]: value })
    if (onChange) notify()
  })
  return result
}

/**
 * Returns the fields of a file that a recipe has written, or none if it has another format.
 * @param {StoredFile | undefined} file
 * @returns {Record<string, any>}
 */
function recordIn(file) {
  try {
    const record = file?.json()
    return record?.v === 1 ? record : {}
  } catch {
    return {}
  }
}

/**
 * Decodes the files of a service as the Go package registry does. An instance that has restarted has two files until
 * its old session has expired, and the newer one counts.
 * @param {StoredFile[]} files
 */
function instancesIn(files) {
  /** @type {Map<string, api.Member>} */
  const instances = new Map()
  for (const file of files.toSorted((a, b) => a.rev - b.rev)) {
    const { addr, meta = null } = recordIn(file)
    const isValid = typeof addr === 'string' && isPlainAddress(addr) && (meta === null || isStrings(meta))
    if (isValid) instances.set(addr, { addr, meta: meta ?? {} })
  }
  return [...instances.values()].sort((a, b) => (a.addr < b.addr ? -1 : 1))
}

/**
 * Reports whether an address is one word without markup, as in the Go package registry.
 * @param {string} addr
 */
const isPlainAddress = (addr) => /^([\p{L}\p{M}\p{N}\-._~:/?=@%+,[\]]|&[a-z]\w*=)+$/u.test(addr)

/** @param {object} meta */
const isStrings = (meta) => classOf(meta) === 'Object' && Object.values(meta).every((text) => typeof text === 'string')

/**
 * @param {Owner} owner
 * @param {string} name
 * @param {api.FollowOptions<readonly api.Member[]>} options
 */
export async function followService(owner, name, { onChange, signal }) {
  const route = nameRoute('services', name)
  const follower = new Follower(owner, `/service/${checkName('services', name)}/*`, signal)
  const service = await followValue(follower, 'instances', instancesIn, onChange)
  const { transport } = owner
  const { signals } = follower
  const keepListing = async () => {
    for (;;) {
      await transport.read({ route, signals, timeout: transport.startTimeout() }).catch(noop) // the watch reports outages
      await sleep(LIST_INTERVAL, signals)
    }
  }
  keepListing().catch(noop) // it ends with the follower
  return service
}

/** @param {string} name */
export const leaderPath = (name) => `/lock/${checkName('locks', name)}/val`

/** @param {StoredFile[]} files */
function leaderIn([file]) {
  const { term, value } = recordIn(file)
  return term > 0 ? { value: value ?? '', token: term } : null
}

/**
 * @param {Owner} owner
 * @param {string} name
 * @param {api.FollowOptions<api.Leader | null>} options
 */
export function followLeader(owner, name, { onChange, signal }) {
  return followValue(new Follower(owner, leaderPath(name), signal), 'leader', leaderIn, onChange)
}

// Collection holds the files that match a glob, and keeps them up to date while a view
// shows them. If the page's watch doesn't cover them, it polls.

import * as api from './api.js'
import { objectOf } from './bytes.js'
import { paced } from './dom.js'
import { feed, on, onPoll } from './feed.js'
import { now, order } from './format.js'
import { matcher } from './glob.js'
import { asFailure, must } from './narrow.js'
import { place } from './place.js'
import { version } from './versions.js'

/** @import { Change, Entry, Failure } from '../types/api.js' */

export class Collection {
  // most limits the number of files. A view does not wait for an optional collection.
  // keep selects the files that all and groups return.
  /**
   * @param {string} glob
   * @param {{ values?: boolean, most?: number, optional?: boolean, keep?: (file: Entry) => boolean }} options
   */
  constructor(glob, { values = true, most = 20000, optional = false, keep = () => true } = {}) {
    this.glob = glob
    this.values = values
    this.most = most
    this.optional = optional
    this.keep = keep
    /** @type {Failure | null} */
    this.error = null
    this.cut = false
    this.ready = false
    this.listed = { rev: 0, time: 0 } // the last full read has all changes up to then; time is 0 if unknown
    /** @type {Map<string, Entry>} */
    this.files = new Map() // by path
    /** @type {(() => void) | null} */
    this.changed = null // the function that draws the view, while it is shown
    /** @type {object | null} */
    this.loading = null // identifies the read in progress
    /** @type {Map<string, Change>} */
    this.pending = new Map() // the last change of each file that is not applied yet
    this.refresh = paced(150, () => this.applyPending())
    this.verify = paced(500, () => this.changed && !this.loading && !feed.alone && this.load())
    const matches = matcher(glob)
    on('change', (change) => this.changed && !place.at && matches(change.path) && this.note(change))
    on('reset', () => this.changed && this.load())
    on('state', () => this.retry())
    onPoll(() => !place.at && !this.loading && this.retry())
  }

  // retry loads the files again if that has failed, or if the watch misses their changes.
  retry() {
    const outdated = this.error ? this.error.code !== 'DENIED' : !api.inScope(this.glob).every(api.isWatched)
    if (outdated && this.changed && feed.state === 'live') this.load()
  }

  /** @param {() => void} changed */
  open(changed) {
    this.ready &&= Boolean(this.changed) // files from an earlier visit are outdated
    this.changed = changed
    this.load()
  }

  close() {
    this.changed = this.loading = null
  }

  // load reads all files as of the selected rev.
  async load() {
    const loading = (this.loading = {})
    /** @type {Pick<Collection, 'files' | 'error' | 'cut' | 'ready'>} */
    const result = { files: new Map(), error: null, cut: false, ready: true }
    this.pending.clear()
    const listed = { rev: Infinity, time: feed.alone ? 0 : now() }
    const query = { at: place.at, values: this.values, limit: Math.min(this.most, this.values ? 1000 : 10000) }
    try {
      for (const glob of api.inScope(this.glob)) {
        for await (const page of api.list({ glob, ...query })) {
          for (const file of page.files) result.files.set(file.path, file)
          listed.rev = Math.min(listed.rev, page.rev)
          result.cut ||= result.files.size >= this.most && !page.last
          if (result.cut) break
        }
      }
    } catch (error) {
      result.error = asFailure(error)
    }
    this.finish(loading, () => Object.assign(this, result, { listed }))
  }

  /** @param {object} loading @param {() => void} update */
  finish(loading, update) {
    if (loading !== this.loading) return
    this.loading = null
    update()
    this.changed?.()
    if (this.pending.size) this.refresh()
  }

  /** @param {Change} change */
  note(change) {
    const known = this.files.get(change.path)
    // Heartbeats rewrite each session file every few seconds. The view needs only their time and rev.
    if (!change.del && change.path.startsWith('/session/')) {
      if (!known)
        this.files.set(change.path, change) // so that its locks need no full read
      else if (known.bytes?.length === change.len && !this.loading) {
        if (change.rev > known.rev) Object.assign(known, { time: change.time, rev: change.rev }) // a watch can lag
        return
      }
    }
    this.pending.set(change.path, change)
    this.refresh()
  }

  async applyPending() {
    if (this.loading || !this.changed) return
    const changes = [...this.pending.values()]
    if (this.values && changes.filter((change) => !change.del).length > 50) return this.load()
    const loading = (this.loading = {})
    this.pending.clear()
    /** @param {Change} change */
    const read = (change) => (change.del ? null : this.values ? version(change.path, 0) : change)
    /** @type {(Entry | null)[]} */
    let files
    try {
      files = await Promise.all(changes.map(read))
    } catch (error) {
      return this.finish(loading, () => (this.error = asFailure(error)))
    }
    this.finish(loading, () =>
      changes.forEach(({ path }, i) => {
        if (!files[i]) this.files.delete(path)
        else if (this.files.has(path) || this.files.size < this.most) this.files.set(path, files[i])
        else this.cut = true
      }),
    )
  }

  // all returns the files, sorted by path.
  all() {
    return [...this.files.values()].filter(this.keep).sort((a, b) => order(a.path, b.path))
  }

  // groups returns [name, files] for each name at the second level, such as the queue
  // in /queue/NAME/ready/JOB.
  groups() {
    /** @type {Map<string, Entry[]>} */
    const groups = new Map()
    for (const file of this.all()) {
      const name = file.path.split('/')[2]
      if (!groups.has(name)) groups.set(name, [])
      must(groups.get(name)).push(file)
    }
    return [...groups]
  }

  /** @param {string} path */
  json(path) {
    return objectOf(this.files.get(path))
  }
}

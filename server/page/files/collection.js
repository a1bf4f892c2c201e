// Collection holds the files that match some globs, with their values, and keeps
// them up to date. The views of locks, rings and Redis groups use it.

import * as api from './api.js'
import { paced } from './dom.js'
import { feed, on } from './feed.js'
import { matcher } from './glob.js'
import { place } from './place.js'

const most = 20000 // files; a longer view would be useless

export class Collection {
  constructor(globs, changed) {
    Object.assign(this, { globs, changed, files: new Map(), error: null, cut: false, loading: 0, shown: false })
    this.matchers = globs.map(matcher)
    this.stale = new Set()
    this.refresh = paced(150, () => this.readStale())
    on('change', (change) => this.apply(change))
    on('reset', () => this.shown && this.load())
    on('state', () => feed.state === 'live' && this.shown && this.error && this.load())
  }

  // load reads all files as of the selected rev.
  async load() {
    this.shown = true
    const loading = ++this.loading
    const files = new Map()
    let error = null
    this.cut = false
    for (const glob of this.globs) {
      try {
        for await (const page of api.list({ glob, at: place.at, values: true })) {
          for (const file of page.files) files.set(file.path, file)
          if ((this.cut = files.size > most)) break
        }
      } catch (e) {
        error ??= e
      }
    }
    if (loading !== this.loading) return
    Object.assign(this, { files, error })
    this.changed()
  }

  apply(change) {
    if (!this.shown || place.at || !this.matchers.some((matches) => matches(change.path))) return
    const known = this.files.get(change.path)
    // Heartbeats rewrite each session file every few seconds. Only its time and rev change.
    if (known && !change.del && change.path.startsWith('/session/'))
      return void Object.assign(known, { time: change.time, rev: change.rev })
    this.stale.add(change.path)
    this.refresh()
  }

  async readStale() {
    const paths = [...this.stale]
    this.stale.clear()
    if (paths.length > 50) return this.load()
    await Promise.all(
      paths.map(async (path) => {
        try {
          const file = await api.read(path, {})
          this.files.set(path, file)
        } catch (error) {
          if (error.code === 'NOENT' || error.code === 'ISDIR') this.files.delete(path)
        }
      }),
    )
    this.changed()
  }

  // json returns the object in a file, or {} if there is no valid one.
  json(path) {
    return objectOf(this.files.get(path))
  }
}

const decoder = new TextDecoder()

export function objectOf(file) {
  try {
    const value = JSON.parse(decoder.decode(file.bytes))
    return value && typeof value === 'object' ? value : {}
  } catch {
    return {}
  }
}

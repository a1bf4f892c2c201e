// The results of a search, kept up to date. They have the same format as the rows
// of a tree without directories. A search ignores case.

import * as api from './api.js'
import { foldedKeys, inEtcd, keyGlob, keyOf } from './etcd.js'
import { count, number, order } from './format.js'
import { anyCase, globOf, matcher } from './glob.js'
import { must } from './narrow.js'

/** @import { Change, Failure } from '../types/api.js' */
/** @import { EntryRow } from './tree.js' */

const most = 20000

/** @param {{ path: string }} file @returns {EntryRow} */
const rowOf = ({ path }) => ({ entry: { path, name: path, dir: false }, depth: 0 })

// namesOf returns the searchable names of a file.
/** @param {string} path */
function namesOf(path) {
  const key = keyOf(path).replace(/^\//, '')
  return key ? [path, `/${key}`, `/etcd/${key}`] : [path]
}

// globsFor returns globs that together match all files that a search finds, and some more.
/** @param {string} glob @param {number} at */
async function globsFor(glob, at) {
  if (inEtcd(`${api.root()}/`)) return [api.scope()]
  const hasKeys = api.root() === '/' && (await api.anyFile('/etcd/**', at))
  if (!hasKeys) return anyCase(glob)
  const keys = [...anyCase(keyGlob(glob)).map((part) => `/etcd/${part}`), foldedKeys]
  return /[[\]{}\\]|\/\//.test(glob) ? keys : [...anyCase(glob), ...keys] // only keys can contain these
}

export class Found {
  /** @param {string} text */
  constructor(text) {
    this.glob = globOf(text)
    const matches = matcher(this.glob.toLowerCase())
    /** @type {(path: string) => boolean} */
    this.matches = (path) => namesOf(path).some((name) => matches(name.toLowerCase()))
    /** @type {Change[] | null} */
    this.arrived = [] // changes since read began; null when it has finished
    /** @type {EntryRow[]} */
    this.found = []
    this.more = false
    /** @type {Failure | null} */
    this.error = null
  }

  // read finds the files as of a rev, or the current files if at is 0. It never
  // throws.
  /** @param {number} at */
  async read(at) {
    const globs = await globsFor(this.glob, at)
    const results = await Promise.allSettled(globs.map((glob) => this.readGlob(glob, at)))
    this.error = results.find((result) => result.status === 'rejected')?.reason ?? null
    // A path can match several of the globs.
    this.found = [...new Set(this.found.map((row) => row.entry.path))].sort(order).map((path) => rowOf({ path }))
    const arrived = must(this.arrived)
    this.arrived = null
    for (const change of arrived) this.apply(change)
    return this
  }

  /** @param {string} glob @param {number} at */
  async readGlob(glob, at) {
    for await (const page of api.list({ glob, at })) {
      this.found = this.found.concat(page.files.filter((file) => this.matches(file.path)).map(rowOf))
      this.more ||= this.found.length >= most && !page.last
      if (this.more) break
    }
  }

  /** @param {Change} change */
  apply(change) {
    if (!this.matches(change.path)) return
    if (this.arrived) return void this.arrived.push(change)
    const after = this.found.findIndex((row) => order(row.entry.path, change.path) >= 0)
    const i = after < 0 ? this.found.length : after
    const there = this.found[i]?.entry.path === change.path
    if (change.del && there) this.found.splice(i, 1)
    else if (!change.del && !there) this.found.splice(i, 0, rowOf(change))
  }

  rows() {
    return this.found
  }

  // said returns a summary of the results.
  said() {
    if (this.error) return this.error.message
    if (!this.found.length) return 'No file matches'
    return this.more ? `More than ${number(most)} files` : count(this.found.length, 'file')
  }
}

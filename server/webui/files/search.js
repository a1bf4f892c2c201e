// The results of a search, kept up to date. They have the same format as the rows
// of a tree without directories. A search ignores case. Deleted files come last.

import * as api from './api.js'
import { foldedKeys, inEtcd, keyGlob, keyOf, spoken } from './etcd.js'
import { base, count, number, order, parent } from './format.js'
import { anyCase, globOf, globsBelow, matcher } from './glob.js'
import { people } from './journal.js'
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

// globsFor returns globs that together match all files below dir that a search finds, and some more.
/** @param {string} dir @param {string} glob @param {number} at */
async function globsFor(dir, glob, at) {
  if (inEtcd(`${dir}/`) || !api.globBelow(dir).endsWith('**')) return [api.globBelow(dir)]
  if (dir !== '/') {
    const lower = dir.toLowerCase() // the node accepts only its true spelling
    const rests = globsBelow(lower, glob.toLowerCase()).map((own) => own.slice(lower.length))
    return rests.flatMap(anyCase).map((rest) => dir + rest)
  }
  if (!(await api.anyFile('/etcd/**', at))) return anyCase(glob)
  const keys = [...anyCase(keyGlob(glob)).map((part) => `/etcd/${part}`), foldedKeys]
  return /[[\]{}\\]|\/\//.test(glob) ? keys : [...anyCase(glob), ...keys] // only keys can contain these
}

// dirsAround returns the directories between the page's own and a path, starting with the deepest.
/** @param {string} path */
function dirsAround(path) {
  const dirs = []
  for (let dir = parent(path); dir.length > api.root().length; dir = parent(dir)) dirs.push(dir)
  return dirs
}

export class Found {
  // The search is as of the rev at, or up to date if at is 0.
  /** @param {string} text @param {number} at */
  constructor(text, at) {
    this.text = text.toLowerCase()
    this.at = at
    this.glob = globOf(text)
    const matches = matcher(this.glob.toLowerCase())
    /** @type {(path: string) => boolean} */
    this.matches = (path) => namesOf(path).some((name) => matches(name.toLowerCase()))
    /** @type {Change[] | null} */
    this.arrived = [] // changes since read began; null when it has finished
    /** @type {EntryRow[]} */
    this.found = []
    /** @type {EntryRow[]} */
    this.deleted = []
    /** @type {EntryRow[] | null} */
    this.all = null // the result of rows, until they change
    this.more = false
    /** @type {Failure | null} */
    this.error = null
  }

  // read finds the files. It never throws.
  async read() {
    const globs = await Promise.all(api.ownDirs().map((dir) => globsFor(dir, this.glob, this.at)))
    const results = await Promise.allSettled(globs.flat().map((glob) => this.readGlob(glob)))
    this.error = results.find((result) => result.status === 'rejected')?.reason ?? null
    // A path can match several of the globs.
    this.found = [...new Set(this.found.map((row) => row.entry.path))].sort(order).map((path) => rowOf({ path }))
    const arrived = must(this.arrived)
    this.arrived = null
    for (const change of arrived) this.apply(change)
    this.findDeleted()
    return this
  }

  // findDeleted searches the changes by people, as far as the page has read them.
  findDeleted() {
    /** @type {Set<string>} */
    const files = new Set()
    for (const { changes } of people.txns.filter((txn) => !this.at || txn.rev <= this.at)) {
      for (const { path, del } of changes) {
        if (!del) files.delete(path)
        else if (this.matches(path)) files.add(path)
      }
    }
    const living = new Set(files.size ? this.found.flatMap(({ entry }) => [entry.path, ...dirsAround(entry.path)]) : [])
    // If a directory matches, so do all its files. It is therefore gone if none of them was found.
    const knowsDirs = this.glob.endsWith('**') && !this.more && !this.error
    const dirs = new Set(knowsDirs ? [...files].filter((path) => !inEtcd(path)).flatMap(dirsAround) : [])
    this.deleted = [...new Set([...files, ...[...dirs].filter(this.matches)])]
      .filter((path) => !living.has(path))
      .sort(order)
      .map((path) => ({ ...rowOf({ path }), extra: files.has(path) ? 'deleted' : 'deleted directory' }))
    this.all = null
  }

  /** @param {string} glob */
  async readGlob(glob) {
    for await (const page of api.list({ glob, at: this.at })) {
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
    if (!change.del && !there) this.deleted = this.deleted.filter((row) => row.entry.path !== change.path)
    this.all = null
  }

  rows() {
    return (this.all ??= this.found.concat(this.deleted))
  }

  // named returns the index of the first row whose name is the text of the search. Otherwise it
  // returns the first existing file whose name begins with that text, or -1.
  named() {
    const names = this.rows().map((row) => base(spoken(row.entry.path)).toLowerCase())
    if (names.includes(this.text)) return names.indexOf(this.text)
    return names.slice(0, this.found.length).findIndex((name) => name.startsWith(this.text))
  }

  // namedDir returns a directory of the results whose name or path is the text of the search, or ''.
  // A file of that name has precedence.
  namedDir() {
    const suffix = `/${this.text.replace(/^\/|\/$/g, '')}`
    /** @param {string} path */
    const isNamed = (path) => path.toLowerCase().endsWith(suffix)
    if (this.rows().some((row) => isNamed(row.entry.path))) return ''
    return this.found.flatMap((row) => [...dirsAround(row.entry.path), api.root()]).find(isNamed) ?? ''
  }

  // said returns a summary of the results.
  said() {
    if (this.error) return this.error.message
    const files = this.more ? `More than ${number(most)} files` : count(this.found.length, 'file')
    const deleted = this.deleted.filter((row) => row.extra === 'deleted').length
    const text = deleted ? `${files}, and ${number(deleted)} deleted` : this.found.length ? files : 'No file matches'
    return people.complete && api.ownDirs().every(api.isWatched) ? text : `${text}. There may be more deleted files.`
  }
}

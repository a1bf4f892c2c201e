// Tree holds the open directories as of one rev, and applies later changes to them.
// It does not create elements.

import { base, join, order } from './format.js'
import { asFailure, must } from './narrow.js'

/** @import { Change, Entry, Failure, Page } from '../types/api.js' */

/** @typedef {{ path: string, name: string, dir: false, entries?: undefined }} Leaf */
/**
 * @typedef {{ path: string, name: string, dir: true, rev: number, entries: (Dir | Leaf)[] | null,
 *   reading: Promise<void> | null, error: Failure | null, cut: boolean }} Dir
 */
/** @typedef {{ depth: number, entry: Dir | Leaf, extra?: string, note?: undefined, dir?: undefined }} EntryRow */
/** @typedef {EntryRow | { depth: number, entry?: undefined, extra?: undefined, note: string, dir: Dir }} Row */

// most is the maximum number of entries that are kept for a directory. Users can
// search for the others.
const most = 500000

const unread = () => ({ entries: null, rev: 0, reading: null, error: null, cut: false })

export class Tree {
  // list(dir, rev) yields pages {rev, files} of a directory. opened contains the
  // paths of open directories, and is also used by the next tree. If at is 0, the
  // tree shows the current state.
  /**
   * @param {{ root: string, at: number, opened: Set<string>, changed: () => void, list: (dir: string,
   *   at: number) => AsyncIterable<Page> }} options
   */
  constructor({ root, at, list, opened, changed }) {
    this.at = at
    this.list = list
    this.opened = opened
    this.changed = changed
    /** @type {Dir} */
    this.root = { path: root, name: root, dir: true, ...unread() }
    /** @type {Row[] | null} */
    this.flat = null
    this.readers = 0
    /** @type {Change[]} */
    this.arrived = [] // changes since the oldest unfinished read began
  }

  // read reads a directory, and the open directories in it. It never throws, but
  // stores the error in the directory.
  /** @param {Dir} dir @returns {Promise<void>} */
  read(dir) {
    dir.reading ??= this.readAll(dir).finally(() => {
      dir.reading = null
      this.touch()
    })
    return dir.reading
  }

  // readAgain retries the visible directories that could not be read.
  readAgain() {
    for (const { dir } of this.rows()) if (dir?.error) this.read(dir)
  }

  /** @param {Dir} dir */
  async readAll(dir) {
    this.readers++
    try {
      await this.readPages(dir)
      dir.error = null
      // The response contains all changes up to its rev. Later changes have arrived
      // since the request.
      for (const change of this.arrived) this.apply(change, true)
    } catch (error) {
      dir.error = asFailure(error)
      dir.entries ??= []
    } finally {
      if (--this.readers === 0) this.arrived = []
    }
    await Promise.all(
      subdirs(dir)
        .filter((e) => !e.entries && this.opened.has(e.path))
        .map((e) => this.read(e)),
    )
  }

  // readPages shows each page as it arrives, unless the directory already has
  // entries.
  /** @param {Dir} dir */
  async readPages(dir) {
    const known = new Map((dir.entries ?? []).filter((e) => e.entries).map((e) => [e.name, e]))
    const first = !dir.entries
    const entries = []
    for await (const page of this.list(dir.path, this.at)) {
      for (const file of page.files) entries.push((file.dir && known.get(base(file.path))) || entryOf(file))
      const cut = entries.length >= most
      if (first) Object.assign(dir, { entries, rev: Infinity })
      this.touch()
      if (cut || page.last) {
        entries.sort((a, b) => order(a.name, b.name))
        Object.assign(dir, { entries, rev: page.rev, cut })
        return
      }
    }
  }

  // toggle opens or closes a directory.
  /** @param {Dir} dir */
  toggle(dir, open = !this.opened.has(dir.path)) {
    if (open) this.opened.add(dir.path)
    else this.opened.delete(dir.path)
    if (open && !dir.entries) this.read(dir)
    this.touch()
  }

  // openTo opens the directories above a path, and the path itself if it is one.
  // Directories that don't exist yet will open when they appear.
  /** @param {string} path */
  async openTo(path) {
    if (path !== '/') path += '/'
    let dir = this.root
    for (let i = path.indexOf('/', 1); i > 0; i = path.indexOf('/', i + 1)) this.opened.add(path.slice(0, i))
    while (path.length > dir.path.length) {
      if (!dir.entries || dir.rev === Infinity) await this.read(dir)
      const next = subdirs(dir).find((e) => path.startsWith(`${e.path}/`))
      if (!next) break
      dir = next
    }
    this.touch()
  }

  // apply applies a change to the directories that are older than the change. If a
  // deletion may have removed a directory that was not read, apply returns that
  // directory.
  /** @param {Change} change */
  apply(change, again = false) {
    if (this.readers && !again) this.arrived.push(change)
    const names = change.path.slice(this.root.path === '/' ? 1 : this.root.path.length + 1).split('/')
    const way = [this.root]
    for (const [i, name] of names.entries()) {
      const dir = must(way.at(-1))
      if (!dir.entries) return change.del ? dir : null
      const last = i === names.length - 1
      if (change.rev > dir.rev) this.applyTo(dir, name, change, last)
      const next = find(dir.entries, name)
      if (last || !next.found?.dir) break
      way.push(next.found)
    }
    if (change.del) this.prune(way)
    return null
  }

  /** @param {Dir} dir @param {string} name @param {Change} change @param {boolean} last */
  applyTo(dir, name, change, last) {
    const entries = must(dir.entries)
    const { i, found } = find(entries, name)
    if (change.del) {
      if (last && found && !found.dir) this.cutOut(dir, i)
      return
    }
    if (found && found.dir !== last) {
      if (last) Object.assign(found, fileOf(change))
      return
    }
    if (dir.cut && i === entries.length) return
    const path = join(dir.path, name)
    /** @type {Dir | Leaf} */
    const entry = last ? { path, name, dir: false, ...fileOf(change) } : { path, name, dir: true, ...unread() }
    entries.splice(i, found ? 1 : 0, entry)
    if (entry.dir && this.opened.has(path)) this.read(entry)
    this.touch()
  }

  // prune removes empty directories, except for the root.
  /** @param {Dir[]} way */
  prune(way) {
    for (let i = way.length - 1; i > 0 && way[i].entries?.length === 0 && way[i].rev !== Infinity; i--) {
      const at = find(must(way[i - 1].entries), way[i].name)
      if (at.found) this.cutOut(way[i - 1], at.i)
    }
  }

  /** @param {Dir} dir @param {number} i */
  cutOut(dir, i) {
    must(dir.entries).splice(i, 1)
    this.touch()
  }

  // remove removes a directory that no longer exists.
  /** @param {string} path */
  remove(path) {
    let dir = this.root
    const way = [dir]
    while (dir.path !== path) {
      const next = subdirs(dir).find((e) => path === e.path || path.startsWith(`${e.path}/`))
      if (!next) return
      dir = next
      way.push(dir)
    }
    dir.entries = []
    dir.rev = 0
    this.prune(way)
  }

  touch() {
    this.flat = null
    this.changed()
  }

  // rows returns the visible rows: {entry, depth} for an entry, and {note, dir,
  // depth} for a message about a directory.
  rows() {
    if (this.flat) return this.flat
    /** @type {Row[]} */
    const rows = []
    /** @param {Dir} dir @param {number} depth */
    const add = (dir, depth) => {
      for (const entry of dir.entries ?? []) {
        rows.push({ entry, depth })
        if (entry.dir && this.opened.has(entry.path)) add(entry, depth + 1)
      }
      if (dir.error) rows.push({ note: dir.error.message, dir, depth })
      else if (!dir.entries) rows.push({ note: 'Reading …', dir, depth })
      else if (dir.cut) rows.push({ note: 'There are more files. Search for them by name.', dir, depth })
    }
    add(this.root, 0)
    return (this.flat = rows)
  }
}

/** @param {Dir} dir */
const subdirs = (dir) => dir.entries?.filter((e) => e.dir) ?? []

/** @param {Entry} file */
const fileOf = ({ rev, time, len }) => ({ rev, time, len })

/** @param {Entry} f @returns {Dir | Leaf} */
const entryOf = (f) =>
  f.dir
    ? { path: f.path, name: base(f.path), dir: true, ...unread() }
    : { path: f.path, name: base(f.path), dir: false, ...fileOf(f) }

// find returns the index of name, or the index at which to insert it.
/** @param {(Dir | Leaf)[]} entries @param {string} name */
function find(entries, name) {
  let from = 0
  let to = entries.length
  while (from < to) {
    const middle = (from + to) >> 1
    const side = order(entries[middle].name, name)
    if (side === 0) return { i: middle, found: entries[middle] }
    if (side < 0) from = middle + 1
    else to = middle
  }
  return { i: from, found: undefined }
}

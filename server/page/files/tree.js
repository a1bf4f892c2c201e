// Tree holds the open directories as of one rev, and applies later changes to them.
// It does not create elements.

import { base, join, order } from './format.js'

// most is the maximum number of entries that are kept for a directory. Users can
// search for the others.
const most = 500000

const unread = () => ({ entries: null, rev: 0, reading: null, error: null, cut: false })

export class Tree {
  // list(dir, rev) yields pages {rev, files} of a directory. opened contains the
  // paths of open directories, and is also used by the next tree. If at is 0, the
  // tree shows the current state.
  constructor({ root, at, list, opened, changed }) {
    Object.assign(this, { at, list, opened, changed })
    this.root = { path: root, name: root, dir: true, ...unread() }
    this.flat = null
    this.readers = 0
    this.arrived = [] // changes since the oldest unfinished read began
  }

  // read reads a directory, and the open directories in it. It never throws, but
  // stores the error in the directory.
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

  async readAll(dir) {
    this.readers++
    try {
      await this.readPages(dir)
      dir.error = null
      // The response contains all changes up to its rev. Later changes have arrived
      // since the request.
      for (const change of this.arrived) this.apply(change, true)
    } catch (error) {
      dir.error = error
      dir.entries ??= []
    } finally {
      if (--this.readers === 0) this.arrived = []
    }
    await Promise.all(
      dir.entries.filter((e) => e.dir && !e.entries && this.opened.has(e.path)).map((e) => this.read(e)),
    )
  }

  // readPages shows each page as it arrives, unless the directory already has
  // entries.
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
  toggle(dir, open = !this.opened.has(dir.path)) {
    if (open) this.opened.add(dir.path)
    else this.opened.delete(dir.path)
    if (open && !dir.entries) this.read(dir)
    this.touch()
  }

  // openTo opens the directories above a path, and the path itself if it is one.
  // Directories that don't exist yet will open when they appear.
  async openTo(path) {
    if (path !== '/') path += '/'
    let dir = this.root
    for (let i = path.indexOf('/', 1); i > 0; i = path.indexOf('/', i + 1)) this.opened.add(path.slice(0, i))
    while (path.length > dir.path.length) {
      if (!dir.entries || dir.rev === Infinity) await this.read(dir)
      const next = dir.entries.find((e) => e.dir && path.startsWith(`${e.path}/`))
      if (!next) break
      dir = next
    }
    this.touch()
  }

  // apply applies a change to the directories that are older than the change. If a
  // deletion may have removed a directory that was not read, apply returns that
  // directory.
  apply(change, again = false) {
    if (this.readers && !again) this.arrived.push(change)
    const names = change.path.slice(this.root.path === '/' ? 1 : this.root.path.length + 1).split('/')
    const way = [this.root]
    for (const [i, name] of names.entries()) {
      const dir = way.at(-1)
      if (!dir.entries) return change.del ? dir : null
      const last = i === names.length - 1
      if (change.rev > dir.rev) this.applyTo(dir, name, change, last)
      const next = find(dir.entries, name)
      if (last || !next.found) break
      way.push(next.found)
    }
    if (change.del) this.prune(way)
    return null
  }

  applyTo(dir, name, change, last) {
    const { i, found } = find(dir.entries, name)
    if (change.del) {
      if (last && found && !found.dir) this.cutOut(dir, i)
      return
    }
    if (found && found.dir !== last) {
      if (last) Object.assign(found, fileOf(change))
      return
    }
    if (dir.cut && i === dir.entries.length) return
    const path = join(dir.path, name)
    const entry = last ? { path, name, dir: false, ...fileOf(change) } : { path, name, dir: true, ...unread() }
    dir.entries.splice(i, found ? 1 : 0, entry)
    if (entry.dir && this.opened.has(path)) this.read(entry)
    this.touch()
  }

  // prune removes empty directories, except for the root.
  prune(way) {
    for (let i = way.length - 1; i > 0 && way[i].entries?.length === 0 && way[i].rev !== Infinity; i--) {
      const at = find(way[i - 1].entries, way[i].name)
      if (at.found) this.cutOut(way[i - 1], at.i)
    }
  }

  cutOut(dir, i) {
    dir.entries.splice(i, 1)
    this.touch()
  }

  // remove removes a directory that no longer exists.
  remove(path) {
    const way = [this.root]
    while (way.at(-1).path !== path) {
      const next = way.at(-1).entries?.find((e) => e.dir && (path === e.path || path.startsWith(`${e.path}/`)))
      if (!next) return
      way.push(next)
    }
    way.at(-1).entries = []
    way.at(-1).rev = 0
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
    const rows = []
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

const fileOf = ({ rev, time, len }) => ({ rev, time, len })

const entryOf = (f) =>
  f.dir
    ? { path: f.path, name: base(f.path), dir: true, len: f.len, ...unread() }
    : { path: f.path, name: base(f.path), dir: false, ...fileOf(f) }

// find returns the index of name, or the index at which to insert it.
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

// The entries of a directory, or the matches of a glob, as a table with the beginning of each value.
// It holds one page of entries and reads no large values, so all directories cost about the same.

import * as api from './api.js'
import { textOf } from './bytes.js'
import { h, icon, name, paced, patch } from './dom.js'
import { clock, count, number, order, roughlyAgo, size, stamp, who } from './format.js'
import { isGlob, matcher } from './glob.js'
import { must } from './narrow.js'
import { baseName, pathName } from './paths.js'
import { link, place } from './place.js'
import { isSecret } from './secrets.js'
import { version } from './versions.js'

/** @import { Entry, Failure } from '../types/api.js' */

const perPage = 100 // entries
const largest = 16 << 10 // bytes of a value that the table reads; of a larger one it shows the size
const excerpt = { lines: 3, chars: 300 } // of a value
const fewReads = 8 // values; for more, one list is faster than a request for each

export class Entries {
  /**
   * @param {string} path a directory or a glob
   * @param {number} at a past rev, or 0 for the current one
   * @param {() => void} [drawFields] draws the content of element instead, for an editor
   */
  constructor(path, at, drawFields) {
    this.drawFields = drawFields
    this.path = path
    this.concerns = matcher(isGlob(path) ? path : api.globBelow(path))
    this.at = at
    /** @type {Entry[] | null} */
    this.files = null
    this.more = false
    /** @type {Failure | null} */
    this.error = null
    this.element = h('div.entries')
    this.starts = [''] // the path after which each page begins, up to the selected page
    this.after = '' // the path after which files begin
    this.first = 0 // index of the first of files in the directory
    this.reading = false
    this.outdated = false // the directory or the selected page has changed since the last read began
    this.refresh = paced(500, () => this.element.isConnected && this.load())
    if (!drawFields) this.draw()
    this.load()
  }

  /** @param {{ path: string }} change */
  apply(change) {
    if (this.concerns(change.path)) this.refresh()
  }

  /** load reads the selected page. Only one read runs at a time. */
  async load() {
    this.outdated = true
    if (this.reading) return
    this.reading = true
    while (this.outdated) {
      this.outdated = false
      const { starts } = this
      const result = await this.read(must(starts.at(-1))).catch((error) => ({ files: [], more: false, error }))
      if (starts !== this.starts) continue
      if (!result.files.length && !result.error && starts.length > 1) this.turn(starts.slice(0, -1))
      else Object.assign(this, result, { after: starts.at(-1), first: (starts.length - 1) * perPage }).draw()
    }
    this.reading = false
  }

  /**
   * read returns the entries after a path. Small files have their bytes.
   * @param {string} after
   * @returns {Promise<{ files: Entry[], more: boolean, error: null }>}
   */
  async read(after) {
    const { path, at } = this
    const queries = isGlob(path) ? api.inScope(path).map((glob) => ({ glob })) : [{ dir: path }]
    /** @param {boolean} values */
    const list = async (values) => {
      const firsts = queries.map((query) => api.list({ ...query, at, after, values, limit: perPage }).next())
      const pages = (await Promise.all(firsts)).map(({ value }) => must(value))
      const byPath = new Map(pages.flatMap((page) => page.files).map((file) => [file.path, file]))
      const files = [...byPath.values()]
      if (pages.length > 1) files.sort((a, b) => order(a.path, b.path))
      const more = files.length > perPage || pages.some((page) => !page.last)
      return { files: files.slice(0, perPage), more, error: null }
    }
    const page = await list(false)
    const known = new Map(this.files?.map((file) => [file.path, file]))
    const files = page.files.map((file) =>
      !file.dir && known.get(file.path)?.rev === file.rev ? must(known.get(file.path)) : file,
    )
    /** @param {Entry} file */
    const wanted = (file) => !file.dir && !file.bytes && !isLarge(file)
    if (files.filter(wanted).length > fewReads && !files.some(isLarge)) return list(true)
    /** @param {Entry} file */
    const withValue = async (file) => (wanted(file) ? version(file.path, this.at) : file)
    return { ...page, files: (await Promise.all(files.map(withValue))).filter((file) => file !== null) }
  }

  /** @param {string[]} starts */
  turn(starts) {
    this.starts = starts
    this.load()
  }

  draw() {
    if (this.drawFields) return this.drawFields()
    const { files, error } = this
    if (error && error.code !== 'NOENT') return void patch(this.element, h('p.note.bad', null, error.message))
    if (!files?.length)
      return void patch(this.element, h('p.empty', null, files ? 'There are no files here.' : 'Reading …'))
    const rows = files.map((file) => row(file, isGlob(this.path) ? pathName : baseName))
    patch(this.element, this.pager(files), tableOf(['Name', 'Value', 'Changed'], rows))
  }

  /** @param {Entry[]} files */
  pager(files) {
    const { first, more } = this
    if (!first && !more) return null
    const starts = this.starts.slice(0, first / perPage + 1)
    /** @param {string} label @param {boolean} enabled @param {string[]} to */
    const button = (label, enabled, to) =>
      h('button.small', { disabled: !enabled, onclick: () => this.turn(to) }, label)
    return h(
      'div.pager',
      null,
      h('p.dim.number', null, `Entries ${number(first + 1)} to ${number(first + files.length)}`),
      button('Previous', first > 0, starts.slice(0, -1)),
      button('Next', more, [...starts, must(files.at(-1)).path]),
    )
  }
}

/** @param {string[]} titles @param {HTMLElement[]} rows */
export function tableOf(titles, rows) {
  const head = titles.map((title) => h('th', null, title))
  return h('table.list', null, h('thead', null, h('tr', null, head)), h('tbody', null, rows))
}

/** @param {Entry} file */
const isLarge = (file) => !file.dir && file.len > largest

/** @param {Entry} file @param {typeof baseName} nameOf */
function row(file, nameOf) {
  const { path, dir, rev, time, author } = file
  return h(
    'tr',
    { 'data-key': path },
    h('td', null, h('a.entry', { href: link({ path }) }, icon(dir ? 'files' : 'file'), nameOf(path, dir))),
    h('td', null, valueView(file)),
    h(
      'td.dim',
      null,
      !dir && [
        name(who(author)),
        ' · ',
        h('a', { href: link({ rev }), title: stamp(time) }, place.at ? clock(time) : roughlyAgo(time)),
      ],
    ),
  )
}

/**
 * valueView shows the beginning of a value. Like a summary, it hides what may be a secret.
 * @param {Entry} file
 */
export function valueView({ path, dir, len, bytes }) {
  /** @param {string} text */
  const remark = (text) => h('span.dim', null, text)
  if (dir) return len > 0 && remark(count(len, 'entry', 'entries')) // a rule with an exception gets no count
  if (!len) return remark('empty')
  if (!bytes || len > largest) return remark(size(len))
  const text = textOf(bytes)?.trimEnd()
  if (text === undefined) return remark(`${size(len)} of binary data`)
  if (!text) return remark(`${size(len)} of white space`)
  if (isSecret(path, text)) return remark('value hidden')
  const start = text.split('\n', excerpt.lines).join('\n').slice(0, excerpt.chars)
  return [h('pre', null, start), start.length < text.length && remark(`${size(len)} in all`)]
}

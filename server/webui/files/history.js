// The versions of a file, and a comparison of any two.

import * as api from './api.js'
import { diffView } from './diffview.js'
import { h, name, patch, prose } from './dom.js'
import { clock, stamp, who } from './format.js'
import { asFailure, must } from './narrow.js'
import { link, place } from './place.js'
import { mayWrite } from './rights.js'
import { askRestore } from './undo.js'
import { version } from './versions.js'
import { reachNote, thinnedNote } from './view.js'

/** @import { Change, Entry, Reach } from '../types/api.js' */

/** @typedef {Entry & { del?: boolean, base?: number }} Version */

const most = 500

export class History {
  /** @param {string} path */
  constructor(path) {
    this.path = path
    /** @type {Version[] & Reach} */
    this.versions = Object.assign([], { oldest: 0 })
    /** @type {Version | null} */
    this.from = null
    /** @type {Version | null} */
    this.to = null
    this.loads = 0
    this.revs = h('nav.revs', { 'aria-label': 'Versions' })
    this.compared = h('div.compared', null, h('p.dim', null, 'Reading …'))
    this.element = h('div.history', null, this.revs, this.compared)
    this.load()
  }

  /** @param {Change} change */
  apply(change) {
    if (change.path === this.path) this.load()
  }

  async load() {
    const load = ++this.loads
    try {
      const versions = await versionsOf(this.path)
      if (load === this.loads) this.show(versions)
    } catch (error) {
      patch(this.compared, h('p.note.bad', null, asFailure(error).message))
    }
  }

  // show selects the newest version, unless the user has chosen or is reading another.
  /** @param {Version[] & Reach} versions */
  show(versions) {
    const reading =
      this.chosen ||
      this.compared.contains(must(getSelection()).anchorNode) ||
      (this.compared.querySelector('.diff')?.scrollTop ?? 0) > 0
    /** @param {Version | null} old */
    const find = (old) => versions.find((v) => v.rev === old?.rev) ?? null
    this.versions = versions
    if (!versions.length) return patch(this.compared, h('p.dim', null, 'The history has no versions of this file.'))
    if (reading && find(this.to)) this.choose(find(this.from), find(this.to))
    else this.choose(versions[1] ?? null, versions[0])
  }

  /** @param {Version | null} from @param {Version | null} to */
  async choose(from, to) {
    this.from = from
    this.to = to
    /** @param {number} i @returns {(e: MouseEvent) => void} */
    const pick = (i) => (e) => {
      if (e.ctrlKey || e.metaKey) return // opens the change in another tab
      e.preventDefault()
      this.chosen = true
      this.choose(this.versions[i + 1] ?? null, this.versions[i])
    }
    patch(
      this.revs,
      this.versions.map((v, i) =>
        h(
          'a',
          { href: link({ rev: v.rev }), 'data-key': v.rev, 'aria-current': v === to && 'true', onclick: pick(i) },
          h('span.who', null, name(who(v.author)), v.del && ' deleted it'),
          h('time.dim.number', { datetime: v.time, title: `${stamp(v.time)}, rev ${v.rev}` }, clock(v.time)),
          v.reason && prose(v.reason, 'span.why'),
        ),
      ),
    )
    const values = await Promise.all(
      [from, to].map((v) => (v && !v.del ? version(this.path, v.base ?? v.rev) : null)),
    ).catch(asFailure)
    if (this.from !== from || this.to !== to) return
    const thinned = this.versions.some((v) => !v.base && v.rev <= this.versions.oldest)
    patch(
      this.compared,
      values instanceof Error
        ? h('p.note.bad', null, values.message)
        : [
            this.choice(),
            this.versions.length === most && olderNote(this.versions[most - 1].rev),
            thinned && thinnedNote(this.versions.oldest),
            diffView(values[0]?.bytes, values[1]?.bytes),
            this.versions.oldest > 0 && reachNote(this.versions),
          ],
    )
  }

  choice() {
    const { from, to, path } = this
    /** @param {Version | null} selected @param {(version: Version | null) => void} choose */
    const select = (selected, choose) =>
      h(
        'select',
        {
          onchange: (e) => {
            this.chosen = true
            const { value } = /** @type {HTMLSelectElement} */ (e.target)
            choose(this.versions.find((v) => String(v.rev) === value) ?? null)
          },
        },
        h('option', { value: '', selected: !selected }, 'nothing'),
        this.versions.map((v) =>
          h('option', { value: v.rev, 'data-key': v.rev, selected: v === selected }, `${clock(v.time)}, rev ${v.rev}`),
        ),
      )
    const old = to && !to.del && (place.at || to !== this.versions[0])
    return h(
      'div.choice',
      null,
      h(
        'label',
        null,
        'From ',
        select(from, (v) => this.choose(v, to)),
      ),
      h(
        'label',
        null,
        'to ',
        select(to, (v) => this.choose(from, v)),
      ),
      to && !to.base && h('a', { href: link({ rev: to.rev }) }, 'Open this change'),
      old &&
        mayWrite(path) &&
        h(
          'button',
          { onclick: () => askRestore({ path, at: to.base ?? to.rev, time: to.time }) },
          'Restore this version',
        ),
    )
  }
}

// olderNote leads to the versions up to a rev.
/** @param {number} at */
const olderNote = (at) =>
  h('p.note', null, `The list ends after ${most} versions. `, h('a', { href: link({ at }) }, 'Show older ones'))

// versionsOf returns the changes of a file, starting with the newest. The last one
// may be older than the history: it is the version that the file had when the
// history began, and its field base is the rev at which it can be read.
/** @param {string} path */
async function versionsOf(path) {
  /** @type {Version[] & Reach} */
  const versions = await api.log({ glob: path, to: place.at, limit: most, thinned: true })
  versions.reverse()
  const { oldest } = versions
  if (!oldest || versions.length === most || (versions.at(-1)?.rev ?? Infinity) <= oldest) return versions
  const first = await api.find(path, oldest).catch(() => null)
  if (first && !versions.some((v) => v.rev === first.rev)) versions.push({ ...first, base: oldest })
  return versions
}

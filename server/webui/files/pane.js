// The pane shows the selected file, the entries or changes of a directory, or the matches of a glob.

import * as api from './api.js'
import { Changes } from './changes.js'
import { showText } from './dialogs.js'
import { askDeleteDir, exportDir } from './directory.js'
import { fill, h, icon, name, paced, patch, prose } from './dom.js'
import { drafts, draftsBelow } from './drafts.js'
import { Editor } from './editor.js'
import { Entries } from './entries.js'
import { keyOf } from './etcd.js'
import { feed, on, onPoll } from './feed.js'
import { below, clock, roughlyAgo, size, stamp, who } from './format.js'
import { gapNote } from './gaps.js'
import { isGlob } from './glob.js'
import { History } from './history.js'
import { isLive, ofPrograms, rowOf, viewOf } from './livestate.js'
import { asFailure } from './narrow.js'
import { nearKey, nearKeyNote } from './nearkey.js'
import { crumbs } from './paths.js'
import { go, link, place, titles } from './place.js'
import { askRewind } from './rewind.js'
import { mayWrite } from './rights.js'
import { Rollout } from './rollout.js'
import { TableEditor } from './table.js'
import { moment } from './time.js'
import { askBack, askDelete, askRestore } from './undo.js'
import { editorPlace } from './unsaved.js'
import { Value } from './value.js'

/** @import { Change, Failure, Gap, StoredFile } from '../types/api.js' */
/** @import { NearKey } from './nearkey.js' */
/** @import { Place } from './place.js' */

/**
 * @typedef {{ element: HTMLElement, apply?: (change: Change) => void, load?: () => void, close?: () => void,
 *   drawAccess?: () => void }} Part
 */
/**
 * @typedef {{ path: string, file?: StoredFile, dir?: boolean, glob?: boolean, gaps?: Gap[], error?: Failure,
 *   deleted?: Change & { dir: boolean } | null, near?: NearKey | null }} Shown
 */

export class Pane {
  constructor() {
    this.head = h('header')
    this.body = h('div.body')
    this.rollout = new Rollout()
    this.element = h('section.pane', { 'aria-label': 'Selected', tabindex: -1 }, this.head, this.body)
    /** @type {Shown | null} */
    this.shown = null
    /** @type {Part | null} */
    this.part = null // the content of the body
    this.key = '' // identifies the part
    this.asked = 0
    this.touched = false // a file below the path has changed since the last show began
    this.again = paced(200, () => this.element.isConnected && this.show())
    on('change', (change) => {
      if (!this.element.isConnected || place.at) return
      this.part?.apply?.(change)
      this.touched ||= below(place.path, change.path)
      const affected =
        change.path === place.path || (below(place.path, change.path) && (change.del || !this.shown?.dir))
      if (affected && !this.openEditor()) this.again()
    })
    on('store', () => {
      this.key = ''
    }) // the next reset also replaces the editor, which keeps only drafts
    on('reset', () => this.load())
    onPoll(() => {
      const globs = isGlob(place.path) ? api.inScope(place.path) : [place.path]
      if (!place.at && this.shown && !this.shown.error && !globs.every(api.isWatched)) this.load()
    })
    on('state', () => {
      this.part?.drawAccess?.()
      if (feed.state !== 'live') return
      if (this.shown?.error) this.again()
      if (this.part instanceof Entries && this.part.error) this.part.load()
    })
    const redraw = () => {
      if (!this.element.isConnected || this.shown?.path !== place.path) return
      if (this.openEditor() && place.tab !== 'edit') return // show is about to replace it
      this.drawHead(this.shown)
      if (this.part instanceof Entries) this.part.draw()
    }
    on('status', redraw)
    on('rights', () => {
      redraw()
      this.part?.drawAccess?.()
      if (this.part instanceof History) this.part.load()
      if (place.tab === 'edit') this.again()
    })
  }

  load() {
    if (!this.element.isConnected) return
    this.part?.load?.()
    this.show()
  }

  /** @param {Place} before */
  moved(before) {
    if (place.at !== before.at || place.path !== before.path || place.tab !== before.tab) this.show()
  }

  hide() {
    this.asked++
    this.use('', () => null)
    fill(this.head)
    this.rollout.follow('')
    this.shown = null
  }

  async show() {
    const asked = ++this.asked
    this.touched = false
    const shown = await inspect(place.path, place.at)
    if (!shown.dir && !shown.glob && !shown.deleted?.dir) shown.near = await nearKey(shown, place.at)
    if (asked !== this.asked) return // another file was selected in the meantime
    if (this.touched && !shown.dir) this.again() // the directory may have returned during the read
    const focused = this.element.contains(document.activeElement)
    this.shown = shown
    this.drawHead(shown)
    this.drawBody(shown)
    const mayBeSettings = (shown.file || shown.dir || shown.deleted) && !ofPrograms(shown.path)
    this.rollout.follow(mayBeSettings && !place.at && !this.editorOf(shown) ? shown.path : '')
    if (focused && !this.element.contains(document.activeElement)) this.element.focus({ preventScroll: true }) // so that keyboard navigation continues
  }

  openEditor() {
    return ['editor', 'table'].find((kind) => this.key === this.keyOf(kind))
  }

  // editorOf returns the kind of editor that the pane shows, or ''. An open one stays, whatever
  // happens to its files, unless it has only values that the user may no longer read. Drafts get
  // theirs even if the user may not save them.
  /** @param {Shown} shown */
  editorOf({ path, file, dir, glob, error }) {
    if (place.tab !== 'edit' || place.at || glob) return ''
    const hasDrafts = drafts.has(path) || draftsBelow(path).length > 0
    if (error?.code === 'DENIED' && !hasDrafts) return ''
    const open = this.openEditor()
    if (open) return open
    if (drafts.get(path)?.deleted && !dir) return ''
    if ((!file && draftsBelow(path).length > 0) || (dir && mayEditValues(path))) return 'table'
    return drafts.has(path) || (!dir && !error && mayWrite(path)) ? 'editor' : ''
  }

  /** @param {Shown} shown */
  drawBody(shown) {
    const { path, file, dir, glob, deleted, error } = shown
    const editor = this.editorOf(shown)
    if (editor) this.use(editor, () => (editor === 'table' ? new TableEditor(path) : new Editor(path, file)))
    else if (error) this.use(`error ${error.message}`, () => ({ element: h('p.note.bad', null, error.message) }))
    else if (glob || (dir && dirTab(shown) === '')) this.use('entries', () => new Entries(path, place.at))
    else if (dir || deleted?.dir) this.use(`changes ${place.tab}`, () => new Changes(path, place.tab === 'all'))
    else if (!file || place.tab === 'history') this.use('history', () => new History(path))
    else this.use('value', () => new Value()).show(file)
  }

  // A value stays in place when the rev changes, so that its versions are easy to compare.
  /** @param {string} kind */
  keyOf(kind) {
    return `${kind} ${place.path} ${kind === 'value' ? '' : place.at}`
  }

  // use replaces the part, unless it is already of the right kind.
  /** @template {Part | null} P @param {string} kind @param {() => P} make */
  use(kind, make) {
    if (this.key !== this.keyOf(kind)) {
      this.part?.close?.()
      this.key = this.keyOf(kind)
      this.part = make()
      fill(this.body, this.part?.element)
      this.element.scrollTop = 0
    }
    return /** @type {P} */ (this.part)
  }

  /** @param {Shown} shown */
  drawHead(shown) {
    const { path, file, dir, glob, deleted, near, gaps, error } = shown
    const editing = Boolean(this.editorOf(shown))
    const view = viewOf(path)
    patch(
      this.head,
      h(
        'div.title',
        null,
        h(
          'button.quiet.square.back',
          { 'aria-label': 'Back to the tree', onclick: () => go({ view: 'tree' }) },
          icon('back'),
        ),
        h('h1', null, crumbs(path, dir || deleted?.dir)),
        !editing &&
          h(
            'div.buttons',
            null,
            view && h('a.button', { href: link({ view, filter: rowOf(path) }) }, `Show in ${titles[view]}`),
            keyOf(path) && h('button.quiet', { onclick: () => showText('The file of this key', path) }, 'File path'),
            buttons(shown),
          ),
      ),
      near && nearKeyNote(path, near),
      gapNote(gaps),
      !editing && [
        file && about(file),
        file &&
          !place.at &&
          drafts.get(path)?.deleted &&
          h('p.note.past', null, 'You have marked this file for deletion. That is not saved yet.'),
        this.rollout.element,
        file && tabs(place.tab === 'history' ? place.tab : '', { '': 'Value', history: 'History' }),
        dir &&
          tabs(dirTab(shown), {
            '': !gaps && 'Files',
            changes: ofPrograms(path) ? 'Changes' : 'Changes by people',
            all: !ofPrograms(path) && 'By people and programs',
          }),
        !file && !dir && !glob && !error && missing(shown),
      ],
    )
  }
}

/**
 * dirTab returns the tab that a directory shows. One with gaps can't be listed.
 * @param {Shown} shown
 */
function dirTab({ path, gaps }) {
  if (place.tab === 'all' && !ofPrograms(path)) return 'all'
  return gaps || ['changes', 'history', 'all'].includes(place.tab) ? 'changes' : ''
}

/**
 * @param {string} current
 * @param {Record<string, string | false>} labels by tab; false omits the tab
 */
const tabs = (current, labels) =>
  h(
    'nav.tabs',
    { 'aria-label': 'Parts' },
    Object.entries(labels).map(
      ([tab, label]) => label && h('a', { href: link({ tab }), 'aria-current': tab === current && 'page' }, label),
    ),
  )

// inspect returns what is at a path: {file}, {dir}, {glob}, {error}, or {deleted} if nothing is.
// A directory has gaps if only some of its files go back to the rev at.
/** @param {string} path @param {number} at @returns {Promise<Shown>} */
async function inspect(path, at) {
  if (isGlob(path)) return { path, glob: true }
  try {
    return { path, file: await api.read(path, { at }) }
  } catch (thrown) {
    const error = asFailure(thrown)
    const gaps = error.code === 'TOO_LATE' && (await gapsBelow(path, at).catch(() => null))
    if (gaps) return { path, dir: true, gaps }
    if (error.code === 'ISDIR' || path === api.root()) return { path, dir: true }
    if (error.code !== 'NOENT') return { path, error }
    return { path, deleted: await deletionOf(path, at).catch(() => null) }
  }
}

// gapsBelow returns the gaps of the directory at path, or null if it has none, or is a file now.
/** @param {string} path @param {number} at */
async function gapsBelow(path, at) {
  const gaps = await api.gaps(api.globBelow(path), { at })
  const file = await api.find(path, 0).catch(() => null) // a directory is an error
  return gaps.length && !file ? gaps : null
}

// deletionOf returns the last change of a missing file or directory.
/** @param {string} path @param {number} to */
async function deletionOf(path, to) {
  const [[own], [inside]] = await Promise.all([path, `${path}/**`].map((glob) => api.log({ glob, to, limit: 1 })))
  const dir = (inside?.rev ?? 0) > (own?.rev ?? 0)
  const last = dir ? inside : own
  return last?.del ? { ...last, dir } : null
}

/** @param {Shown} shown */
function buttons({ path, file, dir, gaps }) {
  if (!file && !dir) return null
  const download =
    dir &&
    !gaps &&
    h('button.export', { title: 'Download for doozer load', onclick: () => exportDir(path, place.at) }, 'Export')
  const unsaved = !place.at && (dir ? draftsBelow(path).length > 0 : drafts.has(path))
  const editButton = h(
    dir ? 'button.edit.whole' : 'button.edit',
    { title: 'Edit (e)', onclick: () => go(editorPlace(place.path)) },
    unsaved ? 'Continue editing' : dir ? 'Edit values' : 'Edit',
  )
  if (!mayWrite(path, dir)) return [unsaved && editButton, download]
  if (place.at) {
    const restore = () => askRestore({ path, dir, at: place.at, time: moment() })
    return [
      download,
      !isLive(file ?? null) &&
        h('button.restore', { onclick: restore }, dir ? 'Restore this directory' : 'Restore this file'),
    ]
  }
  if (!file)
    return [
      mayEditValues(path) && editButton,
      download,
      !ofPrograms(path) &&
        h('button.rewind', { title: 'Restore this directory', onclick: () => askRewind(path) }, 'Restore'),
      mayWrite(`${path}/*`) && h('button.danger.whole', { onclick: () => askDeleteDir(path) }, 'Delete'),
    ]
  return [editButton, h('button.danger', { onclick: () => askDelete(file) }, 'Delete')]
}

/** @param {string} dir */
const mayEditValues = (dir) => mayWrite(dir, true) && !ofPrograms(dir)

/** @param {StoredFile} file */
const about = (file) =>
  h(
    'p.about',
    null,
    h('b', { title: file.author }, name(who(file.author))),
    ' ',
    h(
      'a',
      { href: link({ rev: file.rev }), title: stamp(file.time) },
      place.at ? clock(file.time) : roughlyAgo(file.time),
    ),
    ` · rev ${file.rev} · ${size(file.bytes.length)}`,
    file.reason && [' · ', h('span', { title: file.reason }, prose(file.reason, 'bdi.message'))],
  )

/** @param {Shown} shown */
function missing({ path, deleted }) {
  const create =
    !place.at &&
    mayWrite(path) &&
    h('button.quiet', { onclick: () => go({ tab: 'edit' }) }, deleted ? 'Create a new file' : 'Create it')
  if (!deleted)
    return h(
      'div.missing',
      null,
      h('p', null, place.at ? 'There was no such file at that time.' : 'There is no such file.'),
      create,
    )
  const { dir, author, time, reason } = deleted
  return h(
    'div.missing',
    null,
    h(
      'div',
      null,
      h('p', null, h('b', null, name(who(author))), ` deleted this ${dir ? 'directory' : 'file'} at ${clock(time)}.`),
      reason && prose(reason, 'p.message'),
    ),
    !dir && create,
    mayWrite(path, dir) && h('button.main', { onclick: () => askBack(path, deleted) }, 'Bring it back'),
  )
}

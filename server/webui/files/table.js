// The editor for the values of a directory. Its changes are ordinary drafts, so they outlast a page
// of the table, a visit to a subdirectory and a login. review.js saves them together.

import { accessNote } from './account.js'
import * as api from './api.js'
import { ask } from './dialogs.js'
import { h, icon, patch } from './dom.js'
import { drafts, draftsBelow, newDraft } from './drafts.js'
import { Entries, tableOf, valueView } from './entries.js'
import { fileOfKey, keyOf } from './etcd.js'
import { below, common, count, join, order } from './format.js'
import { isGlob } from './glob.js'
import { asFailure } from './narrow.js'
import { baseName, pathName, pathText } from './paths.js'
import { go, link, place } from './place.js'
import { Review } from './review.js'
import { mayWrite } from './rights.js'
import { isChange, Row } from './row.js'
import { closeToast } from './toast.js'

/** @import { Change, Entry } from '../types/api.js' */

export class TableEditor {
  /** @param {string} dir */
  constructor(dir) {
    closeToast() // it could cover the buttons
    for (const [path, draft] of drafts) if (!isChange(draft)) drafts.delete(path)
    this.dir = dir
    /** @type {Map<string, Row>} */
    this.rows = new Map() // by path
    this.entries = new Entries(dir, 0, () => this.draw())
    this.pager = h('div')
    this.table = tableOf(['Name', 'Value', ''], [])
    this.entries.element.append(this.pager, this.table)
    this.name = h('input', {
      type: 'text',
      placeholder: `Name of a new ${keyIn(dir, 'x') ? 'key' : 'file'}`,
      'aria-label': 'New name',
      required: true,
      spellcheck: 'false',
      autocapitalize: 'off',
      autocomplete: 'off',
    })
    this.refusal = h('p.wrong', { role: 'alert' })
    this.notes = h('div.notes', { role: 'alert' })
    this.cancel = h('button.quiet', { onclick: () => this.discard() })
    this.button = h('button.main', { title: 'Ctrl Enter', onclick: () => this.review() })
    this.element = h(
      'div.table-editor',
      { onkeydown: (e) => this.key(e) },
      this.entries.element,
      h('form.add', { onsubmit: (e) => this.add(e) }, this.name, h('button', null, icon('plus'), 'Add'), this.refusal),
      h('div.foot', null, this.notes, this.cancel, this.button),
    )
    this.draw()
  }

  /** @param {Change} change */
  apply(change) {
    this.entries.apply(change)
  }

  load() {
    this.entries.load()
  }

  close() {
    this.reviewed?.dialog.close()
  }

  drawAccess() {
    if (this.entries.error) this.load()
    this.draw()
  }

  // draw shows the selected page. After a failed read, the rows stay as they are.
  draw() {
    const { files, error } = this.entries
    const failed = error && error.code !== 'NOENT'
    if (!failed) patch(this.pager, files ? this.entries.pager(files) : h('p.dim', null, 'Reading …'))
    if (files && !(failed && this.rows.size)) this.drawRows(files)
    this.drawFoot()
  }

  /** @param {Entry[]} files */
  drawRows(files) {
    const before = this.rows
    this.rows = new Map()
    /** @param {string} path @param {Entry | null} file */
    const rowOf = (path, file) => {
      const row = before.get(path) ?? new Row(path, this)
      this.rows.set(path, row)
      row.show(file)
      return row.element
    }
    const unsaved = draftsBelow(this.dir)
    const listed = files.map((file) => (file.dir ? dirRow(file, unsaved) : rowOf(file.path, file)))
    const others = unsaved.filter((path) => !this.rows.has(path) && this.belongsOnPage(path, files))
    patch(
      this.table.tBodies[0],
      listed,
      others.map((path) => rowOf(path, null)),
    )
  }

  // belongsOnPage reports whether to show a draft whose file the page doesn't list. That holds
  // for a new file, for a merge, and for a file that someone has deleted.
  /** @param {string} path @param {Entry[]} files */
  belongsOnPage(path, files) {
    const { after, more } = this.entries
    const draft = drafts.get(path)
    if (!draft?.rev || draft.merging) return true
    const inRange = order(path, after) > 0 && (!more || order(path, files.at(-1)?.path ?? '') < 0)
    return inRange && !files.some((file) => below(file.path, path))
  }

  // changed is called by a row. A keystroke draws no other row.
  /** @param {string} path */
  changed(path) {
    if (drafts.has(path) || this.rows.get(path)?.file) this.drawFoot()
    else this.draw()
  }

  drawFoot() {
    const paths = draftsBelow(this.dir)
    const { error } = this.entries
    const outside = drafts.size - paths.length
    const above = outside > 0 && common([join(this.dir, 'x'), ...drafts.keys()])
    patch(
      this.notes,
      accessNote(paths) ?? (error && error.code !== 'NOENT' && h('p.note.bad', null, error.message)),
      above &&
        h(
          'p.note.past',
          null,
          `This leaves out ${count(outside, 'unsaved change')} in other directories.`,
          above !== '/' && [' To save all at once, edit ', editLink(above, pathName(above, true)), '.'],
        ),
    )
    this.cancel.textContent = paths.length ? 'Discard' : 'Cancel'
    this.button.textContent = paths.length ? `Review ${count(paths.length, 'change')}` : 'Review'
    this.button.disabled = !paths.length
  }

  /** @param {Event} e */
  async add(e) {
    e.preventDefault()
    const name = this.name.value.trim()
    const key = keyIn(this.dir, name)
    const path = key ? fileOfKey(key) : join(this.dir, name)
    try {
      await checkNew(this.dir, path)
      drafts.set(path, newDraft())
      this.name.value = ''
      patch(this.refusal)
      this.edit(path)
    } catch (error) {
      patch(this.refusal, asFailure(error).message)
    }
  }

  // edit moves the cursor to the field of a draft.
  /** @param {string} path */
  edit(path) {
    this.draw()
    this.rows.get(path)?.focus()
  }

  /** @param {KeyboardEvent} e */
  key(e) {
    if (e.key !== 'Enter' || !(e.ctrlKey || e.metaKey)) return
    e.preventDefault()
    this.review()
  }

  // moveOn moves the cursor to the next field, if there is one. Typing then replaces a single line.
  /** @param {HTMLTextAreaElement} field */
  moveOn(field) {
    const fields = [...this.table.querySelectorAll('textarea')]
    const next = fields[fields.indexOf(field) + 1]
    next?.focus()
    if (next?.rows === 1) next.select()
  }

  review() {
    if (this.button.disabled || this.reviewed?.dialog.open) return
    this.reviewed = new Review(this.dir, {
      changed: (path) => {
        this.rows.get(path)?.reset()
        this.draw()
      },
      edit: (path) => this.edit(path),
      saved: () => (draftsBelow(this.dir).length ? this.draw() : this.leave()),
    })
  }

  discard() {
    const paths = draftsBelow(this.dir)
    if (!paths.length) return this.leave()
    ask({
      title: `Discard ${count(paths.length, 'unsaved change')}?`,
      body: null,
      action: 'Discard',
      kind: '.danger',
      submit: () => {
        for (const path of paths) drafts.delete(path)
        this.leave()
      },
    })
  }

  leave() {
    /** @type {HTMLElement | null} */
    const pane = this.element.closest('.pane')
    pane?.focus()
    if (place.path === this.dir) go({ tab: '' })
  }
}

/** @param {string} dir @param {...Node} children */
const editLink = (dir, ...children) => h('a', { href: link({ path: dir, tab: 'edit' }) }, children)

/** @param {Entry} dir @param {string[]} unsaved */
function dirRow(dir, unsaved) {
  const changes = unsaved.filter((path) => below(dir.path, path)).length
  const name = editLink(dir.path, icon('files'), baseName(dir.path, true))
  name.className = 'entry'
  return h(
    'tr',
    { 'data-key': `${dir.path}/` },
    h('td', null, name),
    h('td', null, h('div.cell', null, valueView(dir))),
    h('td', null, changes > 0 && h('span.tag.good', null, count(changes, 'change'))),
  )
}

// keyIn returns the etcd key that has a name in dir, or '' if dir is not for keys.
/** @param {string} dir @param {string} name */
function keyIn(dir, name) {
  const sample = keyOf(join(dir, 'x='))
  return sample && sample.slice(0, -1) + name
}

// checkNew throws why the table of dir can't add a file at path.
/** @param {string} dir @param {string} path */
async function checkNew(dir, path) {
  if (isGlob(path)) throw new Error('A name can’t contain * or ?.')
  if (!below(dir, path) || !mayWrite(path)) throw new Error(`You may not write ${pathText(path)} here.`)
  // Only the node knows all rules for names, and the exceptions of the user's rights.
  const file = await api.read(path, { at: 0 }).catch((error) => {
    if (error.code !== 'NOENT') throw error
  })
  if (file || drafts.has(path)) throw new Error(`${pathText(path)} exists already.`)
}

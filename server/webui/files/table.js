// The editor for the values of a directory. Its changes are ordinary drafts, so they outlast a page
// of the table, a visit to a subdirectory and a login. review.js saves them together.

import { accessNote } from './account.js'
import * as api from './api.js'
import { ask } from './dialogs.js'
import { h, icon, patch } from './dom.js'
import { drafts, draftsBelow, isChange, newDraft } from './drafts.js'
import { Entries, tableOf, valueView } from './entries.js'
import { fileOfKey, keyOf } from './etcd.js'
import { below, count, join, order } from './format.js'
import { isGlob } from './glob.js'
import { asFailure } from './narrow.js'
import { baseName, pathText } from './paths.js'
import { go, link, place } from './place.js'
import { Review } from './review.js'
import { mayWrite } from './rights.js'
import { Row } from './row.js'
import { closeToast } from './toast.js'
import { leftOutNote } from './unsaved.js'

/** @import { Change, Entry } from '../types/api.js' */

// nameKey returns the key under which the tab keeps the name that is typed for a new file in dir.
/** @param {string} dir */
const nameKey = (dir) => `doozer.name ${dir}`

export class TableEditor {
  /** @param {string} dir */
  constructor(dir) {
    closeToast() // it could cover the buttons
    for (const [path, draft] of drafts) if (!isChange(draft)) drafts.delete(path)
    this.dir = dir
    this.checking = '' // the name that add is checking
    /** @type {Map<string, Row>} */
    this.rows = new Map() // by path
    this.entries = new Entries(dir, 0, () => this.draw())
    this.after = '' // identifies the page that rows are from
    this.pager = h('div')
    this.table = tableOf(['Name', 'Value', ''], [])
    this.entries.element.append(this.pager, this.table)
    /** @type {HTMLInputElement} */
    this.name = h('input', {
      type: 'text',
      placeholder: `Name of a new ${keyIn(dir, 'x') ? 'key' : 'file'}`,
      'aria-label': 'New name',
      value: sessionStorage.getItem(nameKey(dir)),
      oninput: () => this.setName(this.name.value),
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
      leftOutNote([join(dir, 'x'), ...draftsBelow(dir)]),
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

  // draw shows the selected page. After a failed read, the rows stay as they are. If the user may
  // no longer read them, only the drafts stay.
  draw() {
    const { files, error } = this.entries
    const failed = error && error.code !== 'NOENT'
    if (!failed) patch(this.pager, files ? this.entries.pager(files) : h('p.dim', null, 'Reading …'))
    if (files && (!failed || !this.rows.size || error.code === 'DENIED')) this.drawRows(files)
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
    const unlisted = others.map((path) => rowOf(path, null))
    // The row with the cursor stays, even if its file is deleted or has moved to the next page.
    const { after, error } = this.entries
    const mayStay = after === this.after && error?.code !== 'DENIED'
    const focused = [...before.values()].find((row) => row.field === document.activeElement)
    if (mayStay && focused && !this.rows.has(focused.path))
      unlisted.push(rowOf(focused.path, this.isInRange(focused.path, files) ? null : focused.file))
    this.after = after
    patch(this.table.tBodies[0], listed, unlisted)
  }

  // belongsOnPage reports whether to show a draft whose file the page doesn't list. That holds
  // for a new file, for a merge, and for a file that someone has deleted.
  /** @param {string} path @param {Entry[]} files */
  belongsOnPage(path, files) {
    const draft = drafts.get(path)
    if (!draft?.rev || draft.merging) return true
    return this.isInRange(path, files) && !files.some((file) => below(file.path, path))
  }

  // isInRange reports whether the page would list a file at path.
  /** @param {string} path @param {Entry[]} files */
  isInRange(path, files) {
    const { after, more } = this.entries
    return order(path, after) > 0 && (!more || order(path, files.at(-1)?.path ?? '') < 0)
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
    patch(this.notes, accessNote(paths) ?? (error && error.code !== 'NOENT' && h('p.note.bad', null, error.message)))
    this.cancel.textContent = paths.length ? 'Discard' : 'Cancel'
    this.button.textContent = paths.length ? `Review ${count(paths.length, 'change')}` : 'Review'
    this.button.disabled = !paths.length
  }

  /** @param {Event} e */
  async add(e) {
    e.preventDefault()
    const typed = this.name.value
    if (this.checking && typed.startsWith(this.checking)) return // the rest is its value
    this.checking = typed
    const name = typed.trim()
    const key = keyIn(this.dir, name)
    const path = key ? fileOfKey(key) : join(this.dir, name)
    try {
      await checkNew(this.dir, path)
      // What the user has typed since Enter is the beginning of the value.
      const isContinued = this.name.value.startsWith(typed)
      drafts.set(path, { ...newDraft(), text: isContinued ? this.name.value.slice(typed.length) : '' })
      if (isContinued) this.setName('')
      patch(this.refusal)
      if (isContinued && !(document.activeElement instanceof HTMLTextAreaElement)) this.edit(path)
      else this.draw()
    } catch (error) {
      patch(this.refusal, asFailure(error).message)
    }
    if (this.checking === typed) this.checking = ''
  }

  /** @param {string} text */
  setName(text) {
    if (this.name.value !== text) this.name.value = text
    if (text) sessionStorage.setItem(nameKey(this.dir), text)
    else sessionStorage.removeItem(nameKey(this.dir))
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

  // moveOn moves the cursor to the next field of one line, if there is one. Typing then replaces that
  // line. In a longer value, the next Enter would add a line.
  /** @param {HTMLTextAreaElement} field */
  moveOn(field) {
    const fields = [...this.table.querySelectorAll('textarea')]
    const next = fields.slice(fields.indexOf(field) + 1).find(({ rows }) => rows === 1)
    next?.focus()
    next?.select()
  }

  review() {
    if (this.button.disabled || this.reviewed?.dialog.open) return
    this.reviewed = new Review(this.dir, {
      newName: this.name.value.trim(),
      changed: (path) => {
        this.rows.get(path)?.reset()
        this.draw()
      },
      edit: (path) => this.edit(path),
      saved: () => (draftsBelow(this.dir).length || this.name.value ? this.draw() : this.leave()),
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
        this.setName('')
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
  if (path.endsWith('/')) throw new Error('A directory is created with its first file. Add the name of that file.')
  if (!below(dir, path) || !mayWrite(path)) throw new Error(`You may not write ${pathText(path)} here.`)
  // Only the node knows all rules for names, and the exceptions of the user's rights.
  const file = await api.read(path, { at: 0 }).catch((error) => {
    if (error.code === 'ISDIR') throw new Error(`${pathText(path)} is a directory. Add the name of a file.`)
    if (error.code !== 'NOENT') throw error
  })
  if (file || drafts.has(path)) throw new Error(`${pathText(path)} exists already.`)
}

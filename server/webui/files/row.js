// A row of the table editor: the name of a file, a field for its value, and a button that deletes it.
// A row keeps its element, so that its field keeps the text and the cursor.

import { textOf } from './bytes.js'
import { h, icon, name, patch, query } from './dom.js'
import { drafts, isChange, newDraft } from './drafts.js'
import { valueView } from './entries.js'
import { feed } from './feed.js'
import { size, who } from './format.js'
import { flawOf } from './json.js'
import { isLive } from './livestate.js'
import { aboutMarkers, hasMarkers } from './merge.js'
import { asFailure } from './narrow.js'
import { nameBelow } from './paths.js'
import { link } from './place.js'
import { mayWrite } from './rights.js'
import { isSecret } from './secrets.js'
import { toast } from './toast.js'
import { version } from './versions.js'

/** @import { Entry } from '../types/api.js' */
/** @import { Draft } from './drafts.js' */

const tallest = 12 // lines of a field

/** @param {string} text */
const hasLines = (text) => /\n./s.test(text)

// warningOf returns what is wrong with the text of a draft, or ''. An error of JSON quotes the text.
/** @param {string} path @param {Draft} draft @param {boolean} hidden */
export function warningOf(path, { text, deleted }, hidden) {
  if (deleted || !text) return ''
  if (hasMarkers(text)) return aboutMarkers
  const flaw = flawOf(text, path)
  return flaw && hidden ? 'This is not valid JSON.' : flaw
}

export class Row {
  /**
   * @param {string} path
   * @param {{ dir: string, changed: (path: string) => void, moveOn: (field: HTMLTextAreaElement) => void }} table
   */
  constructor(path, table) {
    this.path = path
    this.table = table
    /** @type {Entry | null} */
    this.file = null // the newest known version
    this.draft = newDraft() // it is in drafts while it is a change
    this.original = '' // the text of the draft's base
    this.newline = '' // the final newline of the text, which the field omits
    this.hidden = false
    this.revealed = false // the user has asked to see the value
    const label = nameBelow(table.dir, path)
    this.name = label.textContent
    this.field = h('textarea', {
      'aria-label': `Value of ${this.name}`,
      spellcheck: 'false',
      autocapitalize: 'off',
      autocomplete: 'off',
      wrap: 'off',
      oninput: () => this.type(),
      onblur: () => requestAnimationFrame(() => this.left()),
      onkeydown: (e) => this.key(e),
    })
    this.value = h('div.cell') // a new element around the field would take its focus away
    this.notes = h('div')
    this.actions = h('td')
    this.element = h(
      'tr',
      { 'data-key': path },
      h('td', null, h('a.entry', { href: link({ path }), tabindex: -1 }, icon('file'), label)),
      h('td', null, this.value, this.notes),
      this.actions,
    )
  }

  // show updates the row for the newest version of its file. A field that has a draft or the focus
  // stays with its version, so that the save notices the other writer.
  /** @param {Entry | null} file */
  show(file) {
    const draft = drafts.get(this.path)
    const isNewer = file?.rev !== this.draft.rev
    this.file = file
    if (draft && draft !== this.draft) this.use(draft)
    else if (!draft && isNewer && document.activeElement !== this.field) this.use(newDraft(file))
    this.draw()
  }

  // left catches up with the store after the cursor has left the field.
  left() {
    if (this.isStale()) this.show(this.file)
    else if (!this.file && !drafts.has(this.path)) this.table.changed(this.path)
  }

  // use puts a draft into the field. A hidden value without a change leaves the field empty.
  /** @param {Draft} draft */
  use(draft) {
    this.draft = draft
    const { base } = draft
    const text = draft.text ?? ''
    this.original = (base && textOf(base)?.replaceAll('\r\n', '\n')) ?? ''
    this.hidden = !this.revealed && isSecret(this.path, base, text)
    this.newline = /[^\n]\n$/.test(text || this.original) ? '\n' : ''
    const withheld = this.hidden && (text === this.original || hasLines(text))
    this.field.value = withheld ? '' : text.slice(0, text.length - this.newline.length)
  }

  // reset shows what the review has made of the draft.
  reset() {
    this.use(drafts.get(this.path) ?? newDraft(this.file))
  }

  focus() {
    this.element.scrollIntoView({ block: 'center' })
    query('textarea, button', this.element)?.focus()
  }

  type() {
    const { value } = this.field
    const empty = this.hidden ? this.original : ''
    this.draft.text = value ? value + (value.endsWith('\n') ? '' : this.newline) : empty
    this.keep()
  }

  keep() {
    if (isChange(this.draft)) drafts.set(this.path, this.draft)
    else drafts.delete(this.path)
    this.draw()
    this.table.changed(this.path)
  }

  // key lets Enter move on from a value of one line, where a newline would be hard to see.
  /** @param {KeyboardEvent} e */
  key(e) {
    const isPlainEnter = e.key === 'Enter' && !(e.shiftKey || e.ctrlKey || e.metaKey || e.isComposing)
    if (!isPlainEnter || this.field.value.includes('\n') || hasLines(this.original)) return
    e.preventDefault()
    this.table.moveOn(this.field)
  }

  // reveal shows a hidden value, or reads a large value.
  async reveal() {
    try {
      if (this.isUnread()) {
        this.file = await version(this.path, 0)
        this.draft = newDraft(this.file)
      } else this.revealed = true
      this.use(this.draft)
      this.draw()
      this.field.focus()
    } catch (error) {
      toast(asFailure(error).message)
    }
  }

  isStale() {
    return this.file !== null && this.file.rev > this.draft.rev
  }

  isUnread() {
    return this.draft.rev > 0 && !this.draft.base
  }

  toggle() {
    this.draft.deleted = !this.draft.deleted
    this.keep()
  }

  // remove takes back the addition of a file.
  remove() {
    drafts.delete(this.path)
    this.show(this.file)
    this.table.changed(this.path)
  }

  draw() {
    const { path, draft } = this
    const unsaved = drafts.has(path)
    const editable = unsaved || (mayWrite(path) && !isLive(this.file))
    const state = draft.deleted ? 'deleted' : draft.rev ? 'changed' : 'new'
    this.element.className = unsaved ? state : ''
    const onclick = () => (draft.rev ? this.toggle() : this.remove())
    const action = draft.deleted ? 'Keep' : draft.rev ? 'Delete' : 'Remove'
    patch(this.value, editable && !draft.deleted ? this.controls() : this.file && h('div', null, valueView(this.file)))
    patch(this.notes, editable && this.remarks())
    patch(
      this.actions,
      unsaved && h(`span.tag.${draft.deleted ? 'bad' : 'good'}`, null, state),
      editable
        ? h('button.quiet.small', { 'aria-label': `${action} ${this.name}`, onclick }, action)
        : h('span.dim', null, isLive(this.file) ? 'live state' : 'read only'),
    )
  }

  controls() {
    const { draft, field, file, hidden } = this
    /** @param {string} label */
    const reveal = (label) => h('button.link', { onclick: () => this.reveal() }, label)
    /** @param {string} text */
    const remark = (text) => h('span.dim', null, text)
    if (this.isUnread()) return [remark(size(file?.len ?? 0)), reveal('Edit')]
    if (draft.text === null) return remark(`${size(draft.base?.length ?? 0)} that can’t be edited as text`)
    if (hidden && !field.value && hasLines(draft.text)) return [remark('value hidden'), reveal('Show')]
    field.rows = field.value.split('\n', tallest).length
    field.placeholder = hidden && draft.rev ? 'Hidden. Type to replace it.' : 'empty'
    field.classList.toggle('masked', hidden && field.value !== '')
    const showsNewline = this.newline && field.rows === 1 && !draft.unended
    return [
      field,
      showsNewline && h('span.unseen', { title: 'The value ends with a newline. Open the file to remove it.' }, '↵'),
      hidden && reveal('Show'),
    ]
  }

  remarks() {
    const { path, draft, file } = this
    const warning = warningOf(path, draft, this.hidden)
    const other = file && this.isStale() && [name(who(file.author)), ' has just changed this file.']
    const gone = !file && draft.rev > 0 && !draft.merging && feed.state !== 'denied' && 'Someone has deleted this file.'
    return [warning && h('p.flaw', null, warning), (other || gone) && h('p.flaw.other', null, other || gone)]
  }
}

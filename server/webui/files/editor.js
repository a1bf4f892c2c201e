// The editor for a file. It shows the difference before it saves. Each write includes the rev
// that was read, so the store rejects it if there is a newer change. The editor then offers to merge.

import { accessNote } from './account.js'
import * as api from './api.js'
import { same, textOf } from './bytes.js'
import { authorsSince, conflictView } from './conflict.js'
import { ask, field, mainButton } from './dialogs.js'
import { diffView } from './diffview.js'
import { fill, h, name, patch, query } from './dom.js'
import { drafts, isChange, newDraft, rebase, valueOf } from './drafts.js'
import { size, who } from './format.js'
import { highlight } from './highlight.js'
import { flawOf } from './json.js'
import { aboutMarkers, hasMarkers } from './merge.js'
import { asFailure } from './narrow.js'
import { pathName, pathText } from './paths.js'
import { go, link, place } from './place.js'
import { closeToast, toast } from './toast.js'
import { offerUndo } from './undo.js'
import { leftOutNote } from './unsaved.js'

/** @import { Bytes, Change, Failure, StoredFile } from '../types/api.js' */

// An attempt writes bytes over the version at rev, whose value is base. text is the editor's
// content at the start of the save.
/** @typedef {{ bytes: Bytes, rev: number, base?: Bytes, text: string | null }} Attempt */

const tallest = 200 // lines; more than any window shows

export class Editor {
  /** @param {string} path @param {StoredFile} [file] */
  constructor(path, file) {
    closeToast() // it could cover the buttons
    this.path = path
    const draft = drafts.get(path) ?? newDraft(file)
    this.draft = draft
    this.toldRev = 0 // of the last save or refusal, which the watch may report later
    this.colours = h('pre', { 'aria-hidden': 'true' })
    this.text = h('textarea', {
      'aria-label': `Value of ${pathText(path)}`,
      spellcheck: 'false',
      autocapitalize: 'off',
      wrap: 'off',
      value: draft.text ?? '',
      oninput: () => this.keep(),
      onscroll: () => this.align(),
    })
    this.code = h('div.code', null, this.colours, this.text)
    this.flaw = h('p.flaw')
    this.access = h('div.notes', { role: 'alert' })
    this.note = h('div.notes', { role: 'alert' })
    this.message = h('input', {
      type: 'text',
      placeholder: 'Reason (optional)',
      'aria-label': 'Reason',
      maxlength: 1000,
      value: draft.message,
      oninput: () => this.keep(),
    })
    this.button = h(
      'button.main',
      { title: 'Ctrl Enter', hidden: draft.text === null },
      draft.rev || file ? 'Save' : 'Create',
    )
    const upload = h('input', {
      type: 'file',
      hidden: true,
      onchange: async () => {
        const [chosen] = upload.files ?? []
        if (chosen) this.review(new Uint8Array(await chosen.arrayBuffer()), true)
        upload.value = '' // so that the user can choose the same file again
      },
    })
    this.element = h(
      'form.editor',
      {
        onsubmit: (e) => this.submit(e),
        onkeydown: (e) => e.key === 'Enter' && (e.ctrlKey || e.metaKey) && this.submit(e),
      },
      draft.text === null
        ? h(
            'p.note',
            null,
            'This value can’t be edited as text without changing other parts of it. Upload a file to replace it.',
          )
        : [this.code, this.flaw],
      this.access,
      this.note,
      h(
        'div.foot',
        null,
        this.message,
        h('button.quiet', { type: 'button', onclick: () => this.cancel() }, 'Cancel'),
        h('button', { type: 'button', onclick: () => upload.click() }, 'Upload a file'),
        this.button,
      ),
      upload,
    )
    this.draw()
    this.drawAccess()
    requestAnimationFrame(() => this.text.focus())
  }

  // draw paints the highlighted text behind the text area, whose own text is invisible.
  draw() {
    const { value } = this.text
    const lines = highlight(this.path, `${value}\n`)
    this.code.classList.toggle('coloured', Boolean(lines))
    patch(this.colours, lines)
    this.code.style.setProperty('--lines', String(value.split('\n', tallest).length))
    patch(this.flaw, hasMarkers(value) ? aboutMarkers : flawOf(value, this.path))
    this.align()
  }

  drawAccess() {
    patch(this.access, accessNote([this.path]))
  }

  align() {
    this.colours.style.translate = `${-this.text.scrollLeft}px ${-this.text.scrollTop}px`
  }

  keep() {
    if (this.note.querySelector('.conflict')) fill(this.note) // it compares an older text
    this.draw()
    Object.assign(this.draft, { message: this.message.value }, this.draft.text !== null && { text: this.text.value })
    drafts.set(this.path, this.draft)
  }

  hasChange() {
    return drafts.has(this.path) && isChange(this.draft)
  }

  cancel() {
    if (!this.hasChange()) return this.leave()
    this.dialog = ask({
      title: ['Discard your change of ', pathName(this.path), '?'],
      body: null,
      action: 'Discard',
      kind: '.danger',
      submit: () => {
        this.close() // the pane needs the focus
        this.leave()
      },
    })
  }

  leave() {
    drafts.delete(this.path)
    /** @type {HTMLElement | null} */
    const pane = this.element.closest('.pane')
    pane?.focus()
    if (place.path === this.path) go({ tab: '' })
  }

  /** @param {Event} e */
  submit(e) {
    e.preventDefault()
    if (this.draft.text === null || (this.draft.merging && hasMarkers(this.text.value))) return this.text.focus()
    this.review(valueOf(this.draft, this.text.value))
  }

  /**
   * review shows the difference, and writes if the user agrees. A new file that the user
   * has typed needs a review only if it is broken JSON, or if there are other unsaved changes.
   * @param {Bytes} bytes
   */
  review(bytes, uploaded = false) {
    const { rev, base, text } = this.draft
    const attempt = { bytes, rev, base, text }
    const flaw = flawOf(textOf(bytes) ?? '', this.path)
    const leftOut = leftOutNote([this.path])
    const needsReview = base || flaw || uploaded || leftOut
    if (!needsReview) return void this.write(attempt)
    if (this.button.disabled) return
    const values = base ? [base, bytes] : [bytes]
    const binary = values.map(textOf).includes(null)
    this.dialog = ask({
      title: ['Save ', pathName(this.path), '?'],
      body: [
        flaw && h('p.note.bad', null, flaw),
        leftOut,
        uploaded && this.hasChange() && h('p.note.past', null, 'The uploaded file replaces what you have typed.'),
        (base || !binary) && diffView(base, bytes),
        binary && h('p.dim', null, values.map((value) => size(value.length)).join(' → '), !base && ' of binary data'),
        field('Reason (optional)', { maxlength: 1000, value: this.message.value, oninput: (e) => this.setReason(e) }),
      ],
      action: 'Save',
      submit: () => {
        this.close() // the editor shows a refusal, and needs the focus for that
        return this.write(attempt)
      },
    })
    this.dialog.classList.add('review')
    mainButton(this.dialog).focus()
  }

  // setReason copies the reason of the dialog to the editor, which keeps it after a refusal.
  /** @param {Event} e */
  setReason({ target }) {
    if (target instanceof HTMLInputElement) this.message.value = target.value
    this.keep()
  }

  close() {
    this.dialog?.close()
  }

  /** @param {Attempt} attempt */
  async write(attempt) {
    if (this.button.disabled) return
    this.setBusy(true)
    try {
      const { rev } = await api.write(this.path, attempt.bytes, { rev: attempt.rev, message: this.message.value })
      this.saved(attempt, rev)
      offerUndo([pathName(this.path), ' is saved.'], rev)
    } catch (error) {
      await this.refused(attempt, asFailure(error))
    }
    this.setBusy(false)
  }

  // A write that has been sent can't be cancelled, or get another reason.
  /** @param {boolean} busy */
  setBusy(busy) {
    for (const button of this.element.querySelectorAll('button')) button.disabled = busy
    this.message.readOnly = busy
  }

  // newerDraft returns the draft if the user has typed since the attempt, perhaps in another editor.
  /** @param {Attempt} attempt */
  newerDraft({ text }) {
    const draft = drafts.get(this.path)
    return draft?.text === text ? undefined : draft
  }

  // saved closes the editor, unless that would lose what the user has typed since.
  /** @param {Attempt} attempt @param {number} rev */
  saved(attempt, rev) {
    const draft = this.newerDraft(attempt)
    if (!draft) return this.leave()
    this.toldRev = rev
    draft.base = valueOf(this.draft, attempt.text ?? '')
    // After a merge or an upload, the text lacks a part of the file. The old rev makes the next save merge.
    if (same(draft.base, attempt.bytes)) draft.rev = rev
    this.button.textContent = 'Save'
    fill(this.note, h('p.note.past', null, 'What you have typed since you clicked Save is not saved yet.'))
  }

  // refused shows why a write has failed. If there was no response, the file may
  // have the new value all the same.
  /** @param {Attempt} attempt @param {Failure} error */
  async refused(attempt, error) {
    const { bytes: mine, base, rev, text } = attempt
    const theirs = await api.find(this.path, 0).catch(() => undefined)
    if (theirs && same(theirs.bytes, mine)) return this.saved(attempt, theirs.rev)
    if (error.code !== 'REV_MISMATCH' || theirs === undefined) return this.warn(error)
    this.toldRev = theirs?.rev ?? this.toldRev
    const authors = theirs ? await authorsSince(rev, theirs) : []
    if (this.newerDraft(attempt) || !this.element.isConnected)
      return this.warn({ message: 'The file has changed. Save again to compare.' })
    fill(
      this.note,
      conflictView(
        { base, mine, theirs, authors },
        {
          save: (bytes) => this.write({ bytes, rev: theirs?.rev ?? 0, base: theirs?.bytes, text }),
          discard: () => this.leave(),
          edit: text !== null && ((merged) => this.rebase(theirs, merged)),
        },
      ),
    )
    query('.conflict', this.note)?.focus()
  }

  // warn shows why a save has failed. If the user has left the editor, a toast leads back to the draft.
  /** @param {{ message: string, code?: string }} error */
  warn({ message, code }) {
    const text = [code === 'UNKNOWN_OUTCOME' ? '' : 'Nothing was saved. ', message]
    const back = h('a', { href: link({ path: this.path, tab: 'edit', at: 0 }) }, pathName(this.path))
    if (this.element.isConnected) fill(this.note, h('p.note.bad', null, text))
    else toast([back, ': ', text], undefined, true)
  }

  // rebase continues with the given text, as a change of the other writer's version.
  /** @param {StoredFile | null} theirs @param {string} [text] */
  rebase(theirs, text) {
    rebase(this.draft, theirs, text)
    this.text.value = this.draft.text ?? ''
    fill(this.note)
    this.keep()
    this.text.focus()
  }

  // apply warns of another writer's change, without moving the text or the focus.
  /** @param {Change} change */
  apply(change) {
    if (
      change.path !== this.path ||
      change.rev <= Math.max(this.draft.rev, this.toldRev) ||
      this.button.disabled ||
      this.note.querySelector('.conflict')
    )
      return
    patch(
      this.note,
      h(
        'p.note.past',
        null,
        name(who(change.author)),
        ` has just ${change.del ? 'deleted' : 'changed'} this file. When you save, you can compare and choose.`,
      ),
    )
  }
}

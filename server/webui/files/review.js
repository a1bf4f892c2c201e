// The review of the drafts below a directory. It saves all of them in one transaction, or none.
// The rev of each draft is a condition. Ending a conflict changes only the draft.

import * as api from './api.js'
import { same, textOf } from './bytes.js'
import { authorsSince, causeOf, choice, comparison } from './conflict.js'
import { ask, field, longList, mainButton } from './dialogs.js'
import { diffView } from './diffview.js'
import { fill, h, name, query } from './dom.js'
import { drafts, draftsBelow, rebase, valueOf } from './drafts.js'
import { count } from './format.js'
import { hasMarkers, mergeValues } from './merge.js'
import { asFailure, must } from './narrow.js'
import { nameBelow, pathName } from './paths.js'
import { mayWrite } from './rights.js'
import { warningOf } from './row.js'
import { isSecret } from './secrets.js'
import { offerUndo } from './undo.js'
import { leftOutNote } from './unsaved.js'
import { version } from './versions.js'

/** @import { Bytes, Entry, Failure } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */
/** @import { Conflict } from './conflict.js' */
/** @import { Draft } from './drafts.js' */

// A step writes bytes over the version at rev. Without bytes, it deletes that version.
/** @typedef {{ path: string, draft: Draft, rev: number, bytes?: Bytes }} Step */
// newName is the name of a file that the user has typed into the table, but not added.
/** @typedef {{ newName: string, changed: (path: string) => void, edit: (path: string) => void, saved: () => void }} Table */

const listed = 50 // changes that the review shows at first
const newline = 0x0a

export class Review {
  /** @param {string} dir @param {Table} table */
  constructor(dir, table) {
    this.dir = dir
    this.table = table
    /** @type {Step[]} */
    this.steps = [] // as they are shown
    /** @type {Map<string, Conflict>} */
    this.conflicts = new Map() // by path
    this.list = h('div.steps', { tabindex: -1 })
    this.message = draftsBelow(dir).reduce((message, path) => message || must(drafts.get(path)).message, '')
    const reason = field('Reason (optional)', {
      maxlength: 1000,
      value: this.message,
      oninput: (e) => this.setReason(e),
    })
    this.dialog = ask({
      title: ['Save the changes in ', pathName(dir, true), '?'],
      body: [this.list, reason],
      action: 'Save',
      submit: () => this.save(),
    })
    this.dialog.classList.add('review')
    this.button = mainButton(this.dialog)
    const warned = this.draw()
    const first = warned ? this.list : must(query('input', reason)) // in the field, Enter would pass a warning
    first.focus()
  }

  // setReason keeps the reason with the drafts.
  /** @param {Event} e */
  setReason({ target }) {
    if (target instanceof HTMLInputElement) this.message = target.value
    for (const { draft } of this.steps) draft.message = this.message
  }

  // draw shows the drafts, starting with those that need attention. It reports whether any does.
  draw() {
    this.steps = draftsBelow(this.dir).map((path) => {
      const draft = must(drafts.get(path))
      return { path, draft, rev: draft.rev, bytes: draft.deleted ? undefined : valueOf(draft, must(draft.text)) }
    })
    /** @param {Step} step */
    const blocks = (step) => this.conflicts.has(step.path) || isUnmerged(step) || !mayWrite(step.path)
    const warned = this.steps.filter((step) => blocks(step) || warningOf(step.path, step.draft, true))
    const rows = longList([...new Set([...warned, ...this.steps])], (step) => this.stepView(step), listed, 'change')
    const { newName } = this.table
    fill(
      this.list,
      leftOutNote(this.steps.map((step) => step.path)),
      newName && h('p.note.past', null, 'This leaves out ', name(newName), ', which you have not added yet.'),
      rows || h('p.dim', null, 'There is nothing left to save.'),
    )
    this.list.scrollTop = 0
    this.button.textContent = `Save ${count(this.steps.length, 'change')}`
    this.button.disabled = !this.steps.length || warned.some(blocks)
    return warned.length > 0
  }

  /** @param {Step} step */
  stepView(step) {
    const { path, draft, bytes } = step
    const conflict = this.conflicts.get(path)
    const hidden = isSecret(path, draft.base, bytes, conflict?.theirs?.bytes)
    const warning = mayWrite(path) ? warningOf(path, draft, hidden) : 'You may not write this file.'
    const tag = bytes ? !draft.rev && h('span.tag.good', null, 'new') : h('span.tag.bad', null, 'deleted')
    const title = h('h3', null, nameBelow(this.dir, path), ' ', tag)
    if (conflict) return h('div.conflict', { 'data-key': path }, title, this.conflictView(step, conflict, hidden))
    const hasText = bytes ? bytes.length > 0 || draft.base : draft.base?.length && textOf(draft.base) !== null
    return h(
      'div',
      null,
      title,
      warning && h('p.note.bad', null, warning),
      hidden && hasText && bytes && endNote(draft.base, bytes),
      hasText ? unlessHidden(hidden, () => diffView(draft.base, bytes)) : bytes && h('p.dim', null, 'empty'),
    )
  }

  /** @param {Step} step @param {Conflict} conflict @param {boolean} hidden */
  conflictView({ path, draft }, conflict, hidden) {
    const { base, mine, theirs } = conflict
    const merged = mergeValues(base, mine, theirs?.bytes)
    /** @param {() => void} change */
    const end = (change) => () => {
      change()
      this.conflicts.delete(path)
      this.table.changed(path)
      this.draw()
      this.list.focus()
      if (!this.conflicts.size) must(query(':scope > form > .note.bad', this.dialog)).hidden = true
    }
    const merge = end(() => rebase(draft, theirs, merged?.text))
    const byHand = () => {
      merge()
      this.dialog.close()
      this.table.edit(path)
    }
    return [
      h('p', null, 'Conflict: ', causeOf(conflict), '.'),
      theirs && unlessHidden(hidden, () => comparison(conflict, merged)),
      h(
        'div.choices',
        null,
        merged?.clean && choice('button', 'Keep both changes', merge),
        merged && choice('button', 'Merge by hand', byHand),
        choice(
          'button',
          mine ? 'Keep mine' : 'Delete it anyway',
          end(() => rebase(draft, theirs)),
        ),
        choice(
          'button',
          'Discard mine',
          end(() => drafts.delete(path)),
        ),
      ),
    ]
  }

  async save() {
    const { steps } = this
    // A deletion may make room for a file or directory of the same name.
    const ordered = steps.toSorted((a, b) => Number(Boolean(a.bytes)) - Number(Boolean(b.bytes)))
    const { rev } = await api.txn(ordered, this.message).catch((error) => this.refused(steps, asFailure(error)))
    for (const step of steps) this.settle(step, rev)
    this.dialog.close() // the table needs the focus
    this.table.saved()
    offerUndo([`Saved ${count(steps.length, 'change')} in `, pathName(this.dir, true), '.'], rev)
  }

  // settle removes the draft of a saved step. A phone's back button closes the review during a
  // save, so the user may have typed since.
  /** @param {Step} step @param {number} rev */
  settle({ path, bytes }, rev) {
    const draft = drafts.get(path)
    if (!draft) return
    const value = draft.deleted ? undefined : valueOf(draft, draft.text ?? '')
    if (same(value, bytes)) drafts.delete(path)
    else Object.assign(draft, { rev: bytes ? rev : 0, base: bytes })
  }

  // refused throws why a save has failed, and shows the conflicts. If only the response was lost,
  // it returns the rev.
  /** @param {Step[]} steps @param {Failure} error @returns {Promise<{ rev: number }>} */
  async refused(steps, error) {
    if (error.status === 413 && !steps.some((step) => step.path === error.path))
      throw new Error(`Nothing was saved: the change is too large, and is never split. ${error.message}`)
    const unknown = error.code === 'UNKNOWN_OUTCOME'
    if (!unknown && error.code !== 'REV_MISMATCH') throw new Error(`Nothing was saved. ${error.message}`)
    const files = await Promise.all(steps.map(({ path }) => version(path, 0))).catch(() => null)
    if (unknown) {
      const revs = new Set(files?.flatMap((file) => file?.rev ?? []))
      if (revs.size === 1 && steps.every((step, i) => same(step.bytes, files?.[i]?.bytes))) return { rev: [...revs][0] }
      throw error
    }
    if (files) await Promise.all(steps.map((step, i) => this.compare(step, files[i])))
    this.draw()
    this.list.focus()
    if (!this.steps.length) throw new Error('The files already have these changes.')
    const n = this.conflicts.size
    const advice = n ? `Resolve the ${n > 1 ? `${n} conflicts` : 'conflict'} above, and save again.` : 'Save again.'
    throw new Error(`Nothing was saved, because someone else was faster. ${advice}`)
  }

  // compare records a conflict, unless the other writer has kept the value or made the same change.
  /** @param {Step} step @param {Entry | null} theirs */
  async compare({ path, draft, rev, bytes: mine }, theirs) {
    if ((theirs?.rev ?? 0) === rev) return
    const { base } = draft
    if (same(mine, theirs?.bytes)) drafts.delete(path)
    else if (base && same(base, theirs?.bytes)) rebase(draft, theirs)
    else this.conflicts.set(path, { base, mine, theirs, authors: theirs ? await authorsSince(rev, theirs) : [] })
    this.table.changed(path)
  }
}

/** @param {Step} step */
const isUnmerged = ({ draft }) => Boolean(draft.merging && !draft.deleted && hasMarkers(draft.text ?? ''))

// endNote reports if a hidden value is now empty, or has a final newline. It reveals nothing else.
/** @param {Bytes | undefined} before @param {Bytes} after */
function endNote(before, after) {
  const [had, has] = [before, after].map((bytes) => bytes?.at(-1) === newline)
  if (!after.length) return h('p.note.past', null, 'The value is now empty.')
  if (has && !had) return h('p.note.past', null, 'The value now ends with a newline.')
  return had && h('p.dim', null, `The value ${has ? 'still' : 'no longer'} ends with a newline.`)
}

// unlessHidden shows content. If it is hidden, it enters the document only when the user asks for it.
/** @param {boolean} hidden @param {() => Child} content */
function unlessHidden(hidden, content) {
  if (!hidden) return content()
  const show = h('button.link', { type: 'button', onclick: () => fill(element, content()) }, 'Show')
  /** @type {HTMLElement} */
  const element = h('div.withheld', null, h('span.dim', null, 'value hidden '), show)
  return element
}

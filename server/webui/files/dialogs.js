// The dialogs. Each is created when it opens, and removed when it closes.

import * as api from './api.js'
import { closest, fill, h, query } from './dom.js'
import { reload } from './drafts.js'
import { fileOfKey, keyOf, prefixOf } from './etcd.js'
import { feed, on } from './feed.js'
import { count, join, number, parent, pathOfText } from './format.js'
import { isGlob } from './glob.js'
import { asFailure, must } from './narrow.js'
import { go, place, titles } from './place.js'
import { mayWrite } from './rights.js'
import { toast } from './toast.js'

/** @import { Child, Props } from '../types/elements.js' */

/** @typedef {Record<string, string>} Fields */

const moreRows = 5000 // that one click adds to a long list

// The first click of a double click can put another button under the pointer, or give it another meaning.
addEventListener(
  'click',
  (e) => {
    if (e.detail < 2 || !closest(e, 'dialog button, .editor button, .table-editor td button')) return
    e.preventDefault()
    e.stopPropagation()
  },
  { capture: true },
)

// Escape can't close a busy dialog, and a key that is held down doesn't answer the question that it opens.
addEventListener('keydown', (e) => {
  const held = e.key === 'Enter' && e.repeat && closest(e, 'dialog')
  if (held || (e.key === 'Escape' && query('dialog[aria-busy=true]'))) e.preventDefault()
})

// An Offer is an error with a way on, for which the dialog shows a button.
export class Offer extends Error {
  /** @param {string} message @param {string} label @param {() => void} accept */
  constructor(message, label, accept) {
    super(message)
    this.label = label
    this.accept = accept
  }
}

// ask shows a form. It closes when submit succeeds. Otherwise it stays open and shows the error.
// The error takes the focus, so that a second Enter can't pass it unread, unless the user must correct
// a required field.
// A click beside it doesn't close it, because that would lose what the user has typed.
// While submit runs, it is too late to cancel, so the dialog is busy and can't be closed.
/**
 * @param {{ title: Child, body: Child, action?: string | false, kind?: string,
 *   submit?: (data: Fields) => unknown }} question
 */
export function ask({ title, body, action, kind = '', submit }) {
  const wrong = h('p.note.bad', { role: 'alert', hidden: true, tabindex: -1 })
  const cancel = h('button.quiet', { type: 'button', onclick: () => dialog.close() }, action ? 'Cancel' : 'Close')
  const form = h(
    'form',
    { method: 'dialog', onsubmit: send },
    h('h2', { id: 'question' }, title),
    body,
    wrong,
    h('div.buttons', null, cancel, action && h(`button.main${kind}`, null, action)),
  )
  /** @type {HTMLDialogElement} */
  const dialog = h('dialog', { 'aria-labelledby': 'question', onclose }, form)
  /** @type {HTMLElement | null | undefined} */
  const origin = document.activeElement?.closest('.change, #main')
  // The button that has opened the dialog may be gone. Tab then continues from its place.
  function onclose() {
    dialog.remove()
    if (document.activeElement === document.body) origin?.focus({ preventScroll: true })
  }
  /** @param {boolean} busy */
  function setBusy(busy) {
    dialog.ariaBusy = String(busy)
    cancel.disabled = busy
  }
  /** @param {Event} e */
  async function send(e) {
    e.preventDefault()
    if (cancel.disabled) return
    setBusy(true)
    try {
      const fields = [...new FormData(form)].map(([name, value]) => [name, String(value)])
      await submit?.(Object.fromEntries(fields))
      dialog.close()
    } catch (thrown) {
      const { message, code } = asFailure(thrown)
      if (!dialog.open) toast(message, undefined, true) // a phone's back button closes any dialog
      if (code === 'UNKNOWN_OUTCOME') {
        cancel.textContent = 'Close'
        mainButton(dialog).disabled = true // a second attempt would blame others for the first
      }
      fill(wrong, message, thrown instanceof Offer && offerButton(thrown, wrong))
      wrong.hidden = false
      if (!query('[required]', form)) wrong.focus()
    }
    setBusy(false)
  }
  document.body.append(dialog)
  dialog.showModal()
  return dialog
}

/** @param {Offer} offer @param {HTMLElement} note */
function offerButton({ label, accept }, note) {
  const onclick = () => {
    note.hidden = true
    accept()
  }
  return h('button.small', { type: 'button', onclick }, label)
}

// mainButton returns the button for the action of a dialog.
/** @param {HTMLDialogElement} dialog @returns {HTMLButtonElement} */
export const mainButton = (dialog) => must(dialog.querySelector('button.main'))

// longList shows the rows of the first files, and a button for the others.
/** @template T @param {T[]} files @param {(file: T) => HTMLElement} rowOf @param {number} first */
export function longList(files, rowOf, first, noun = 'file') {
  const more = h('button.small.more-rows', { type: 'button', onclick: () => add(moreRows) })
  const list = h('div.rows', null, more)
  let shown = 0
  /** @param {number} n */
  function add(n) {
    more.before(...files.slice(shown, shown + n).map(rowOf))
    shown += n
    const rest = files.length - shown
    more.hidden = rest <= 0
    more.textContent = `Show ${rest > moreRows ? `${number(moreRows)} of ` : ''}${count(rest, `more ${noun}`)}`
  }
  add(first)
  return files.length > 0 && list
}

/** @param {string} label @param {Props} props */
export const field = (label, props) =>
  h(
    'label',
    null,
    label,
    h('input', { type: 'text', spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off', ...props }),
  )

// Another store has other files.
on('store', () => [...document.querySelectorAll('dialog')].find((dialog) => !dialog.matches('.token'))?.close())

// A preview is about the place at which it was opened, and has stored values.
function closePreview() {
  const dialog = query('.plan')?.closest('dialog')
  if (dialog?.ariaBusy !== 'true') dialog?.close()
}
addEventListener('popstate', closePreview)
on('state', () => feed.state === 'denied' && closePreview())

// askPath asks for the path of a new file or, among etcd keys, for a new key. It proposes the
// selected directory, or the selected file's directory.
export function askPath() {
  const dir = place.path === '/' ? api.root() : query('.pane .export, .table-editor') ? place.path : parent(place.path)
  const key = keyOf(place.path) || prefixOf(dir)
  if (key) return askKey(key)
  ask({
    title: 'New file',
    body: [
      h('p.dim', null, 'A directory is created with its first file.'),
      field('Path', { name: 'path', value: join(dir, ''), required: true, pattern: '/.+' }),
    ],
    action: 'Next',
    submit: (data) => editNew(pathOfText(data.path)),
  })
}

/** @param {string} sibling */
function askKey(sibling) {
  const prefix = sibling.slice(0, sibling.lastIndexOf('/') + 1)
  const typable = !/[\p{Cc}\p{Cs}]/u.test(prefix)
  ask({
    title: 'New etcd key',
    body: field('Key', { name: 'key', value: typable ? prefix : '', required: true }),
    action: 'Next',
    submit: (data) => editNew(fileOfKey(data.key)),
  })
}

// editNew opens the editor, or throws why the user can't create a file at path.
/** @param {string} path */
async function editNew(path) {
  if (isGlob(path)) throw new Error('A path can’t contain * or ?.')
  if (!mayWrite(path)) throw new Error(`You may not write ${path}.`)
  // Only the node knows all rules for names, and the exceptions of the user's rights.
  await api.read(path, { at: 0 }).catch((error) => {
    if (error.code === 'ISDIR') throw new Error(`${path} is a directory. Add the name of a file.`)
    if (error.code !== 'NOENT') throw error
  })
  go({ path, tab: 'edit', at: 0, find: '' })
}

// askToken asks for a token. It reloads the page after the token was accepted.
export function askToken() {
  if (document.querySelector('dialog.token')) return
  const denied = feed.state === 'denied'
  const dialog = ask({
    title: denied ? 'A token is needed' : 'Use another token',
    body: [
      denied &&
        api.hasToken() && [
          h('p', null, 'Your token is revoked, has expired, or may not read this directory.'),
          h('p.dim', null, feed.why),
        ],
      field('Token', { name: 'token', type: 'password', required: true }),
      field('Directory (optional)', { name: 'root', placeholder: 'Found automatically', pattern: '/.*' }),
      h(
        'p.dim',
        null,
        'An admin can create a token with ',
        h('code', null, "doozer access add NAME --read '/**' --token"),
        '. It is kept until this tab is closed.',
      ),
    ],
    action: 'Continue',
    submit: async (data) => {
      const token = data.token.trim()
      // If the rule names no directory, try the root. Its refusal lists the rights of the token.
      const dir = data.root.trim() || (api.bestRoot(await api.whoami(token), place.path) ?? '/')
      await api.setToken(token, dir)
      reload()
    },
  })
  dialog.classList.add('token')
  dialog.classList.toggle('denied', denied)
}

/** @param {string} title @param {string} text */
export const showText = (title, text) =>
  ask({ title, body: h('pre.page', { tabindex: 0 }, text) }).classList.add('wide')

const keys = [
  ['Ctrl K', 'Search for files, views, times and actions'],
  ['↑ ↓ ← →', 'Move in the tree, open and close'],
  ['Enter', 'Show what is selected'],
  ['e', 'Edit the file'],
  ['h', 'Show its history'],
  ['Ctrl Enter', 'Show the difference, to save it'],
  ['u', 'Undo what you just did'],
  ['[ ]', 'Previous and next change'],
  ['n', 'Back to now'],
  ['1 – 9', Object.values(titles).join(', ')],
]

// askUndoLast asks before it takes the offer of the toast, because its key may be a slip.
export function askUndoLast() {
  const offer = query('.toast .undo')
  const body = h('p', null, query('.toast span')?.textContent)
  const action = offer?.textContent
  const title = action === 'Redo' ? 'Redo what you just undid?' : 'Undo what you just did?'
  if (offer) ask({ title, body, action, submit: () => offer.click() })
}

export function showKeys() {
  if (document.querySelector('dialog')) return
  ask({
    title: 'Keyboard shortcuts',
    body: h(
      'dl.keys',
      null,
      keys.map(([key, what]) => [
        h(
          'dt',
          null,
          key.split(' ').map((k) => (k === '–' ? ' – ' : h('kbd', null, k))),
        ),
        h('dd', null, what),
      ]),
    ),
  })
}

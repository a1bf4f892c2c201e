// The dialogs. Each is created when it opens, and removed when it closes.

import * as api from './api.js'
import { h, name } from './dom.js'
import { on } from './feed.js'
import { go, place } from './place.js'

// ask shows a form. It closes when submit succeeds. Otherwise it stays open and
// shows the error.
function ask({ title, body, action, kind = '', submit }) {
  const wrong = h('p.note.bad', { role: 'alert', hidden: true })
  const form = h(
    'form',
    { method: 'dialog', onsubmit: send },
    h('h2', null, title),
    body,
    wrong,
    h(
      'div.buttons',
      null,
      h('button.quiet', { type: 'button', onclick: () => dialog.close() }, action ? 'Cancel' : 'Close'),
      action && h(`button.main${kind}`, null, action),
    ),
  )
  const dialog = h(
    'dialog',
    { onclose: () => dialog.remove(), onclick: (e) => e.target === dialog && dialog.close() },
    form,
  )
  async function send(e) {
    e.preventDefault()
    try {
      await submit(new FormData(form))
      dialog.close()
    } catch (error) {
      wrong.textContent = error.message
      wrong.hidden = false
    }
  }
  document.body.append(dialog)
  dialog.showModal()
  return dialog
}

const field = (label, props) =>
  h(
    'label',
    null,
    label,
    h('input', { type: 'text', spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off', ...props }),
  )

export function askPath() {
  const dir = place.path === '/' ? '/' : `${place.path.slice(0, place.path.lastIndexOf('/'))}/`
  ask({
    title: 'New file',
    body: [
      h('p.dim', null, 'A directory is created with its first file.'),
      field('Path', { name: 'path', value: dir, required: true, pattern: '/.+' }),
    ],
    action: 'Next',
    submit: async (data) => go({ path: data.get('path'), tab: 'edit', at: 0, find: '' }),
  })
}

export function confirmDelete(file) {
  ask({
    title: 'Delete this file?',
    body: [
      h('p.mono', null, name(file.path)),
      h('p.dim', null, 'Its versions stay in the history for a while.'),
      field('Reason for the change (optional)', { name: 'message', maxlength: 1000 }),
    ],
    action: 'Delete',
    kind: '.danger',
    submit: (data) => api.remove(file.path, { rev: file.rev, message: data.get('message') }),
  }).classList.add('delete')
}

on('store', () => document.querySelector('dialog.delete')?.close()) // another store has another file, or none

// askToken asks for a token. It reloads the page after the token was accepted.
export function askToken(why) {
  if (document.querySelector('dialog.token')) return
  const dialog = ask({
    title: 'A token is needed',
    body: [
      api.hasToken() && h('p.dim', null, why),
      field('Token', { name: 'token', type: 'password', required: true }),
      field('Directory that the token may read', { name: 'root', value: api.root(), pattern: '/.*' }),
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
      await api.setToken(data.get('token').trim(), data.get('root').trim())
      location.reload()
    },
  })
  dialog.classList.add('token')
}

export const showText = (title, text) =>
  ask({ title, body: h('pre.page', { tabindex: 0 }, text) }).classList.add('wide')

const keys = [
  ['/', 'Find files'],
  ['↑ ↓ ← →', 'Move in the tree, open and close'],
  ['Enter', 'Show what is selected'],
  ['e', 'Edit the file'],
  ['h', 'Show its history'],
  ['[ ]', 'Previous and next change'],
  ['n', 'Back to now'],
  ['Ctrl Enter', 'Save'],
  ['1 – 5', 'Files, nodes, locks, rings, Redis'],
]

export function showKeys() {
  if (document.querySelector('dialog')) return
  ask({
    title: 'Keys',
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

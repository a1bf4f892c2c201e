// The editor for a file. Each write includes the rev that was read, so the store
// rejects it if there is a newer change. The editor then shows both versions.

import * as api from './api.js'
import { fill, h, name } from './dom.js'
import { diffView } from './diffview.js'
import { on } from './feed.js'
import { flawOf } from './json.js'
import { go, place } from './place.js'
import { textOf } from './value.js'

// Drafts are kept when the editor closes, so that users can look at another file.
const drafts = new Map() // path: {rev, text, message, note}

// A draft is not based on any version in another store. With rev 0, a write is
// rejected if the file exists, and the editor shows both versions.
on('store', () =>
  drafts.forEach((draft) => {
    draft.rev = 0
  }),
)

export const hasDraft = (path) => drafts.has(path)

addEventListener('beforeunload', (e) => drafts.size && e.preventDefault())

// editText opens the editor of a file with the given bytes as the draft.
export async function editText(path, bytes, message) {
  const file = await api.read(path, {}).catch(() => null)
  drafts.set(path, { ...draftOf(file), text: linesOf(bytes).text, message })
  go({ path, tab: 'edit', at: 0 })
}

// linesOf returns the text for a text area, and the line endings to restore when it
// is saved. It returns null if the text area would change other parts of the value.
function linesOf(bytes) {
  const text = textOf(bytes)
  if (text === null || /\r(?!\n)/.test(text)) return null
  const ends = text.includes('\r\n') ? '\r\n' : '\n'
  if (ends === '\r\n' && /(?<!\r)\n/.test(text)) return null
  return { text: text.replaceAll('\r\n', '\n'), ends }
}

const draftOf = (file) => ({
  rev: file?.rev ?? 0,
  message: '',
  ...(linesOf(file?.bytes ?? new Uint8Array()) ?? { text: null }),
})

const bytesOf = (draft, text) => new TextEncoder().encode(text.replaceAll('\n', draft.ends ?? '\n'))

export function editorOf(path, file) {
  const draft = drafts.get(path) ?? draftOf(file)
  const element = h('form.editor', {
    onsubmit: (e) => {
      e.preventDefault()
      save()
    },
  })
  const note = h('div', { role: 'alert' })
  const text = h('textarea', {
    'aria-label': `Value of ${path}`,
    spellcheck: 'false',
    autocapitalize: 'off',
    oninput: keep,
    value: draft.text ?? '',
  })
  const message = h('input', {
    type: 'text',
    placeholder: 'Reason for the change (optional)',
    'aria-label': 'Message',
    maxlength: 1000,
    value: draft.message,
    oninput: keep,
  })
  const button = h('button.main', { title: 'Ctrl+Enter' }, draft.rev || file ? 'Save' : 'Create')
  const upload = h('input', {
    type: 'file',
    hidden: true,
    onchange: () => upload.files[0]?.arrayBuffer().then((b) => write(new Uint8Array(b))),
  })

  const flaw = h('p.dim', { role: 'status' })
  const check = () => {
    flaw.textContent = flawOf(text.value)
  }

  function keep() {
    check()
    Object.assign(draft, { text: text.value, message: message.value })
    drafts.set(path, draft)
  }

  const leave = () => {
    drafts.delete(path)
    element.closest('.pane')?.focus()
    if (place.path === path) go({ tab: '' })
  }

  const save = () => write(bytesOf(draft, text.value))

  async function write(bytes) {
    button.disabled = true
    try {
      await api.write(path, bytes, { rev: draft.rev, message: message.value })
      leave()
    } catch (error) {
      await refused(error, bytes)
    }
    button.disabled = false
  }

  // refused shows why nothing was written. If there was no response, it compares
  // the file with the draft.
  async function refused(error, bytes) {
    const theirs = await api.read(path, {}).catch((e) => (e.code === 'NOENT' ? null : undefined))
    if (theirs && same(theirs.bytes, bytes)) return leave()
    if (error.code !== 'REV_MISMATCH' || theirs === undefined) return fill(note, h('p.note.bad', null, error.message))
    conflict(theirs, 'Nothing was saved: ')
  }

  // conflict shows the change of another writer, and lets the user choose a
  // version.
  function conflict(theirs, result = '') {
    const who = theirs ? [name(theirs.author), ' changed this file'] : 'this file was deleted'
    const base = () => {
      Object.assign(draft, { rev: theirs?.rev ?? 0 })
      fill(note)
      text.focus()
    }
    fill(
      note,
      h(
        'div.note.past',
        null,
        h('b', null, result, who, ' while you were editing.'),
        ' Differences from their version to yours:',
      ),
      diffView(theirs?.bytes ?? new Uint8Array(), bytesOf(draft, text.value)),
      h(
        'div.foot',
        null,
        h(
          'button',
          {
            type: 'button',
            onclick: () => {
              base()
              save()
            },
          },
          'Overwrite with mine',
        ),
        h('button', { type: 'button', onclick: leave }, 'Take theirs'),
        h(
          'button.quiet',
          {
            type: 'button',
            onclick: () => {
              base()
              keep()
            },
          },
          'Keep editing mine',
        ),
      ),
    )
  }

  text.addEventListener('keydown', (e) => {
    if (e.key === 'Enter' && (e.ctrlKey || e.metaKey)) element.requestSubmit()
  })
  const whole = draft.text === null
  fill(
    element,
    note,
    whole
      ? h(
          'p.note',
          null,
          'This value can’t be edited as text without changing other parts of it. Upload a file to replace it.',
        )
      : [text, flaw],
    h(
      'div.foot',
      null,
      message,
      h('button.quiet', { type: 'button', onclick: leave }, 'Cancel'),
      h('button', { type: 'button', onclick: () => upload.click() }, 'Upload a file'),
      !whole && button,
    ),
    upload,
  )
  check()
  requestAnimationFrame(() => text.focus())
  return {
    element,
    apply: (change) =>
      change.path === path &&
      change.rev > draft.rev &&
      !button.disabled &&
      api.read(path, {}).then(
        (theirs) => conflict(theirs),
        () => conflict(null),
      ),
  }
}

const same = (a, b) => a.length === b.length && a.every((x, i) => x === b[i])

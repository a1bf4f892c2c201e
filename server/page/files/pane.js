// The pane shows the selected file, or the changes in the selected directory.

import * as api from './api.js'
import { changesOf } from './changes.js'
import { fill, h, icon, name } from './dom.js'
import { editorOf, hasDraft } from './editor.js'
import { feed, on } from './feed.js'
import { ago, join, size, stamp } from './format.js'
import { historyOf } from './history.js'
import { go, link, place } from './place.js'
import { confirmDelete } from './dialogs.js'
import { formsOf } from './value.js'

let form = '' // the last form in which a value was shown; also used for the next value

export class Pane {
  constructor() {
    this.element = h('section.pane', { 'aria-label': 'Selected', tabindex: -1 })
    this.part = null // the content of the pane; it may have an apply method for changes
    this.asked = 0
    on('change', (change) => !place.at && this.apply(change))
    on('store', () => {
      this.key = ''
    }) // the next reset also replaces the editor, which keeps only drafts
    on('reset', () => {
      if (place.tab !== 'edit') this.key = '' // the part may have missed changes too
      this.show()
    })
    on('state', () => feed.state === 'live' && this.failed && this.show())
    setInterval(() => this.tick(), 1000)
  }

  // apply handles a change. If it affects the selected file, the pane reads the
  // file again, unless the user is editing it.
  apply(change) {
    this.part?.apply?.(change)
    if (change.path === place.path && place.tab !== 'edit') this.show()
  }

  async show() {
    const asked = ++this.asked
    const { at, tab } = place
    const path = place.path === '/' ? api.root() : place.path
    let file = null
    let error = null
    if (path !== api.root()) {
      try {
        file = await api.read(path, { at })
      } catch (e) {
        error = e
      }
    }
    if (asked !== this.asked) return // another file was selected in the meantime
    this.failed = error?.status === 0
    this.draw({ path, at, tab, file, error })
  }

  draw(shown) {
    const { path, tab, file, error } = shown
    const key = (what) => `${what} ${path} ${shown.at}`
    const directory = path === api.root() || error?.code === 'ISDIR'
    if (directory) {
      this.fill(key('changes'), [this.title(path)], () => changesOf(path))
    } else if (error && error.code !== 'NOENT') {
      this.fill('', [this.title(path)], () => ({ element: h('p.note.bad', null, error.message) }))
    } else if (tab === 'edit' && !place.at) {
      this.fill(key('editor'), [this.title(path)], () => editorOf(path, file))
    } else {
      this.file(key, shown)
    }
  }

  // fill replaces the part, unless it is already the right one and handles changes
  // itself.
  fill(key, head, make) {
    const header = h('header', null, head)
    const focused = this.element.contains(document.activeElement)
    if (key && key === this.key && this.part.apply) {
      this.element.firstChild.replaceWith(header)
    } else {
      this.part = make()
      this.key = key
      fill(this.element, header, h('div.body', null, this.part.element))
      this.element.scrollTop = 0
    }
    if (focused && !this.element.contains(document.activeElement)) this.element.focus({ preventScroll: true }) // so that keyboard navigation continues
    this.tick()
  }

  file(key, { path, tab, file }) {
    if (!file) return this.fill(key('gone'), [this.title(path), this.missing()], () => historyOf(path))
    const tabs = [
      ['', 'Value'],
      ['history', 'History'],
    ]
    const bar = h(
      'nav.tabs',
      { 'aria-label': 'Parts' },
      tabs.map(([id, text]) => h('a', { href: link({ tab: id }), 'aria-current': id === tab && 'page' }, text)),
    )
    const head = [this.title(path, file), this.about(file), bar]
    if (tab === 'history') return this.fill(key('history'), head, () => historyOf(path))
    this.fill('', head, () => this.value(file, bar))
  }

  title(path, file) {
    const parts = path.split('/').slice(1)
    const words = parts.map((part, i) => {
      const whole = `/${parts.slice(0, i + 1).join('/')}`
      return [
        h('span.slash', null, '/'),
        i === parts.length - 1 ? name(part) : h('a', { href: link({ path: whole }) }, name(part)),
      ]
    })
    const buttons =
      file &&
      !place.at &&
      place.tab !== 'edit' &&
      h(
        'div.buttons',
        null,
        h(
          'button',
          { title: 'Edit (e)', onclick: () => go({ tab: 'edit' }) },
          hasDraft(path) ? 'Continue editing' : 'Edit',
        ),
        h('button.danger', { onclick: () => confirmDelete(file) }, 'Delete'),
      )
    return h(
      'div.title',
      null,
      h(
        'button.quiet.square.back',
        { 'aria-label': 'Back to the tree', onclick: () => go({ path: '/' }) },
        icon('back'),
      ),
      h('h1', null, path === api.root() ? 'Latest changes' : words),
      buttons,
    )
  }

  about(file) {
    return h(
      'div',
      null,
      h(
        'div.about',
        null,
        h('time', { datetime: file.time, title: stamp(file.time) }),
        h('span', null, 'by ', name(file.author)),
        h('span', null, `rev ${file.rev}`),
        h('span', null, size(file.bytes.length)),
        file.message && name(file.message, 'span.said'),
      ),
    )
  }

  missing() {
    return h(
      'p.note',
      null,
      place.at ? `There was no such file at rev ${place.at}.` : 'There is no such file.',
      ' ',
      !place.at && h('button.link', { onclick: () => go({ tab: 'edit' }) }, 'Create it'),
    )
  }

  value(file, bar) {
    if (!file.bytes.length) return { element: h('p.empty', null, 'The file is empty.') }
    const forms = formsOf(file.bytes)
    const element = h('div')
    element.className = 'value'
    const show = (chosen) => {
      fill(element, chosen.show())
      for (const b of buttons.children) b.setAttribute('aria-pressed', b.textContent === chosen.name)
    }
    const buttons = h(
      'div.forms',
      { role: 'group', 'aria-label': 'Shown as' },
      forms.map((f) =>
        h(
          'button.quiet',
          {
            onclick: () => {
              form = f.name
              show(f)
            },
          },
          f.name,
        ),
      ),
    )
    bar.append(buttons)
    show(forms.find((f) => f.name === form) ?? forms[0])
    return { element }
  }

  // tick updates relative times such as "3 s ago".
  tick() {
    for (const time of this.element.querySelectorAll('.about time')) time.textContent = ago(time.dateTime)
  }
}

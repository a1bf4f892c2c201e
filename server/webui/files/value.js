// The value of a file, as text, collapsible JSON, or hex.

import { textOf } from './bytes.js'
import { h, patch } from './dom.js'
import { highlight } from './highlight.js'
import { flawOf, parse, view as jsonView } from './json.js'
import { List } from './list.js'
import { must } from './narrow.js'

/** @import { Bytes, StoredFile } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */

let preferred = '' // the form that the user chose last; also used for the next file

// Value shows the successive versions of one file, and keeps the reader's place.
export class Value {
  constructor() {
    this.content = h('div')
    this.buttons = h('div.forms', { role: 'group', 'aria-label': 'Shown as' })
    this.element = h('div.value', null, this.buttons, this.content)
    /** @type {Map<string, number>} */
    this.shown = new Map() // the open members of JSON
    /** @type {StoredFile | null} */
    this.file = null
    /** @type {List | null} */
    this.list = null // the rows of the hex form
  }

  /** @param {StoredFile} file */
  show(file) {
    this.file = file
    const forms = this.forms(file)
    const chosen = Object.hasOwn(forms, preferred) ? preferred : Object.keys(forms)[0]
    /** @param {string} form */
    const choose = (form) => () => {
      preferred = form
      this.show(must(this.file))
    }
    patch(
      this.buttons,
      file.bytes.length > 0 &&
        Object.keys(forms).map((form) =>
          h('button.quiet', { 'aria-pressed': String(form === chosen), onclick: choose(form) }, form),
        ),
    )
    patch(this.content, file.bytes.length ? forms[chosen]() : h('p.empty', null, 'The file is empty.'))
  }

  // forms returns the possible views of the value, starting with the best.
  /** @param {StoredFile} file @returns {Record<string, () => Child>} */
  forms(file) {
    const text = textOf(file.bytes)
    const Hex = () => this.hex()
    if (text === null) return { Hex }
    const flaw = flawOf(text, file.path)
    const Text = () => [
      flaw && h('p.note', null, flaw),
      h('pre.text', { dir: 'auto', tabindex: 0 }, highlight(file.path, text) ?? text),
    ]
    if (!text.trim()) return { Hex, Text }
    const tree = parse(text)
    return tree
      ? { JSON: () => jsonView(tree, this.shown, () => this.show(must(this.file))), Text, Hex }
      : { Text, Hex }
  }

  hex() {
    const width = matchMedia('(max-width: 760px)').matches ? 8 : 16
    this.list ??= new List(h('div.hex', { tabindex: 0 }), {
      size: () => Math.ceil(must(this.file).bytes.length / width),
      key: (i) => i,
      make: () => h('div.row'),
      draw: (i, row) => patch(row, hexRow(must(this.file).bytes, i * width, width)),
    })
    this.list.changed()
    return this.list.box
  }
}

/** @param {Bytes} bytes @param {number} from @param {number} width */
function hexRow(bytes, from, width) {
  const part = [...bytes.subarray(from, from + width)]
  const codes = part.map((b, i) => b.toString(16).padStart(2, '0') + (i === 7 ? ' ' : '')).join(' ')
  const text = part.map((b) => (b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : '·')).join('')
  return `${from.toString(16).padStart(8, '0')}  ${codes.padEnd(width * 3 + 1)} ${text}`
}

// The different views of a value: text, collapsible JSON, or hex.

import { h } from './dom.js'
import { flawOf, parse, view as jsonView } from './json.js'
import { List } from './list.js'

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const control = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f]/

// textOf returns the bytes as text, or null if they are binary data.
export function textOf(bytes) {
  try {
    const text = decoder.decode(bytes)
    return control.test(text) ? null : text
  } catch {
    return null
  }
}

// formsOf returns the possible views of a value, starting with the best.
export function formsOf(bytes) {
  const text = textOf(bytes)
  const hex = { name: 'Hex', show: () => hexView(bytes) }
  if (text === null) return [hex]
  const flaw = flawOf(text)
  const plain = {
    name: 'Text',
    show: () => [flaw && h('p.note', null, flaw), h('pre.text', { dir: 'auto', tabindex: 0 }, text)],
  }
  if (!text.trim()) return [hex, plain]
  const tree = parse(text)
  return tree ? [{ name: 'JSON', show: () => jsonView(tree) }, plain, hex] : [plain, hex]
}

function hexView(bytes) {
  const width = matchMedia('(max-width: 760px)').matches ? 8 : 16
  const box = h('div.hex', { tabindex: 0 })
  const list = new List(box, {
    size: () => Math.ceil(bytes.length / width),
    key: (i) => i,
    make: () => h('div.row'),
    draw: (i, row) => {
      row.textContent = hexRow(bytes, i * width, width)
    },
  })
  list.changed()
  return box
}

function hexRow(bytes, from, width) {
  const part = [...bytes.subarray(from, from + width)]
  const codes = part.map((b, i) => b.toString(16).padStart(2, '0') + (i === 7 ? ' ' : '')).join(' ')
  const text = part.map((b) => (b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : '·')).join('')
  return `${from.toString(16).padStart(8, '0')}  ${codes.padEnd(width * 3 + 1)} ${text}`
}

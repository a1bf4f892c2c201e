// A JSON view with collapsible members. It shows numbers, strings and duplicate
// keys exactly as written. JSON.parse would round large numbers and drop duplicates.

import { h } from './dom.js'
import { number } from './format.js'

const token = /\s*(?:([{}[\],:])|("[^"\\]*(?:\\.[^"\\]*)*")|([^\s{}[\],:"]+))/y

// parse returns the tree of a JSON object or array. It returns null for any other
// text.
export function parse(text) {
  if (!/^\s*[{[]/.test(text)) return null
  try {
    JSON.parse(text)
    token.lastIndex = 0
    return read(text, next(text))
  } catch {
    return null // not JSON, or nested too deeply
  }
}

// flawOf describes the syntax error in text that starts like JSON. It returns '' for
// valid JSON and for any other text.
export function flawOf(text) {
  if (!/^\s*(\{\s*"|\[\s*[{"])/.test(text)) return ''
  try {
    JSON.parse(text)
    return ''
  } catch (error) {
    return `This is not valid JSON: ${error.message.replace(/ is not valid JSON$/, '')}`
  }
}

function next(text) {
  const [, mark, string, word] = token.exec(text)
  return { mark, raw: mark ?? string ?? word, string: string !== undefined }
}

function read(text, first) {
  if (first.mark === undefined) return { raw: first.raw, kind: first.string ? 'string' : 'word' }
  const close = first.mark === '{' ? '}' : ']'
  const items = []
  for (let t = next(text); t.mark !== close; t = next(text)) {
    if (t.mark === ',') t = next(text)
    if (close === ']') {
      items.push({ value: read(text, t) })
      continue
    }
    next(text) // skip the colon
    items.push({ key: t.raw, value: read(text, next(text)) })
  }
  return { open: first.mark, close, items }
}

// pretty formats the tree with one member per line, for comparisons.
export function pretty(node, indent = '') {
  if (!node.items) return node.raw
  if (!node.items.length) return node.open + node.close
  const deeper = `${indent}  `
  const lines = node.items.map((i) => deeper + (i.key ? `${i.key}: ` : '') + pretty(i.value, deeper))
  return `${node.open}\n${lines.join(',\n')}\n${indent}${node.close}`
}

const openDepth = 3
const chunk = 200

// view returns the elements for a tree. The members of a node are created when it
// is expanded.
export function view(node) {
  return h('div.json', null, row({ value: node }, 0, true))
}

function row(item, depth, last) {
  const key = item.key && [h('span.key', null, item.key), ': ']
  const { value } = item
  const comma = last ? '' : ','
  if (!value.items?.length) {
    const text = value.items ? value.open + value.close : value.raw
    return h('div.leaf', null, key, h(`span.${value.kind ?? 'mark'}`, null, text), comma)
  }
  const body = h('div.members')
  const details = h(
    'details',
    { ontoggle: () => details.open && !body.firstChild && more(body, value.items, 0, depth + 1) },
    h(
      'summary',
      null,
      key,
      value.open,
      h('span.folded', null, ` ${number(value.items.length)} … ${value.close}${comma}`),
    ),
    body,
    h('div.closing', null, value.close + comma),
  )
  if (depth < openDepth && value.items.length <= chunk) {
    details.open = true
    more(body, value.items, 0, depth + 1)
  }
  return details
}

// more adds a chunk of members, starting at index from.
function more(body, items, from, depth) {
  const to = Math.min(from + chunk, items.length)
  for (let i = from; i < to; i++) body.append(row(items[i], depth, i === items.length - 1))
  if (to === items.length) return
  const rest = h(
    'button.link',
    {
      onclick: () => {
        rest.remove()
        more(body, items, to, depth)
      },
    },
    `${number(items.length - to)} more`,
  )
  body.append(rest)
}

// A JSON view with collapsible members. It shows numbers, strings and duplicate
// keys exactly as written. JSON.parse would round large numbers and drop duplicates.

import { h } from './dom.js'
import { number } from './format.js'
import { asFailure, must } from './narrow.js'

/** @typedef {{ raw: string, kind: string, open?: undefined, items?: undefined }} Scalar */
/** @typedef {{ open: string, close: string, items: Item[], kind?: undefined }} Container */
/** @typedef {Scalar | Container} JSONNode */
/** @typedef {{ key?: string, value: JSONNode }} Item */

const token = /\s*(?:([{}[\],:])|("[^"\\]*(?:\\.[^"\\]*)*")|([^\s{}[\],:"]+))/y

// parse returns the tree of a JSON object or array. It returns null for any other
// text.
/** @param {string} text */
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
// valid JSON, for any other text, and if path names a wider format.
/** @param {string} text @param {string} path @returns {string} */
export function flawOf(text, path) {
  if (/\.(ya?ml|jsonc|json5)=?$/i.test(path)) return ''
  if (/\.(jsonl|ndjson)=?$/i.test(path) && !text.split('\n').some((line) => flawOf(line, ''))) return ''
  if (!/^\s*(\{\s*"|\[\s*[{"])/.test(text)) return ''
  try {
    JSON.parse(text)
    return ''
  } catch (error) {
    return `This is not valid JSON: ${asFailure(error).message.replace(/ is not valid JSON$/, '')}`
  }
}

/** @param {string} text */
function next(text) {
  const [, mark, string, word] = must(token.exec(text))
  return { mark, raw: mark ?? string ?? word, string: string !== undefined }
}

/** @param {string} text @param {ReturnType<typeof next>} first @returns {JSONNode} */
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
/** @param {JSONNode} node @returns {string} */
export function pretty(node, indent = '') {
  if (!node.items) return node.raw
  if (!node.items.length) return node.open + node.close
  const deeper = `${indent}  `
  const lines = node.items.map((i) => deeper + (i.key ? `${i.key}: ` : '') + pretty(i.value, deeper))
  return `${node.open}\n${lines.join(',\n')}\n${indent}${node.close}`
}

const openDepth = 3
const chunk = 200

// view returns the elements for a tree. Only open nodes have elements for their
// members. The map shown has the number of visible members of each node that the
// user has opened or closed, so that a new version of the value looks the same.
/** @param {JSONNode} node @param {Map<string, number>} shown @param {() => void} redraw */
export const view = (node, shown, redraw) => h('div.json', null, row({ value: node }, [], '', { shown, redraw }))

// row returns a member. path has the keys or indexes that lead to it.
/**
 * @param {Item} item
 * @param {(string | number)[]} path
 * @param {string} comma
 * @param {{ shown: Map<string, number>, redraw: () => void }} state
 * @returns {HTMLElement}
 */
function row(item, path, comma, state) {
  const key = item.key && [h('span.key', null, item.key), ': ']
  const { value } = item
  const { items } = value
  if (!items?.length) {
    const text = items ? value.open + value.close : value.raw
    return h('div.leaf', { 'data-key': item.key }, key, h(`span.${value.kind ?? 'mark'}`, null, text), comma)
  }
  const id = path.join()
  const n = state.shown.get(id) ?? (path.length < openDepth && items.length <= chunk ? chunk : 0)
  /** @param {number} members @returns {(e: Event) => void} */
  const show = (members) => (e) => {
    e.preventDefault()
    state.shown.set(id, members)
    state.redraw()
  }
  return h(
    'details',
    { open: n > 0, 'data-key': item.key },
    h(
      'summary',
      { onclick: show(n ? 0 : chunk) },
      key,
      value.open,
      h('span.folded', null, ` ${number(items.length)} … ${value.close}${comma}`),
    ),
    h(
      'div.members',
      null,
      items
        .slice(0, n)
        .map((member, i) => row(member, [...path, member.key ?? i], i < items.length - 1 ? ',' : '', state)),
      n > 0 && n < items.length && h('button.link', { onclick: show(n + chunk) }, `${number(items.length - n)} more`),
    ),
    h('div.closing', null, value.close + comma),
  )
}

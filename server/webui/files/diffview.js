// A readable comparison of two values.

import { diff, middleOf } from './diff.js'
import { h } from './dom.js'
import { count } from './format.js'
import { parse, pretty } from './json.js'
import { same, textOf } from './bytes.js'

/** @import { Bytes } from '../types/api.js' */
/** @import { DiffLine } from './diff.js' */

const context = 3
const most = 2000 // lines, until the user asks for more
const around = 200 // characters of a changed line before and after its difference

// diffView compares two values. A missing value counts as empty.
/** @param {Bytes} [before] @param {Bytes} [after] */
export function diffView(before, after) {
  before ??= new Uint8Array()
  after ??= new Uint8Array()
  const texts = [textOf(before), textOf(after)]
  if (texts[0] === null || texts[1] === null) {
    return h(
      'p.note',
      null,
      same(before, after) ? 'The values are identical.' : 'The values differ, and at least one of them is not text.',
    )
  }
  const [a, b] = readable(texts[0], texts[1])
  if (texts[0] === texts[1]) return h('p.note', null, 'The values are identical.')
  if (a === b) return h('p.note', null, 'The JSON is identical except for whitespace.')
  // The last newline is worth a remark only if it is new or gone.
  /** @type {(text: string) => string} */
  const end =
    [a, b].some((text) => text.endsWith('\n')) && a && b ? (text) => text : (text) => text.replace(/(?<=[^\n])$/, '\n')
  // Carriage returns are shown unless all lines have one.
  const mixed = /(?<!\r)\n/.test(a + b)
  const [from, to] = [a, b].map((text) => end(mixed ? text.replaceAll('\r\n', '␍\n') : text))
  return h('div.diff', { tabindex: 0, role: 'group', 'aria-label': 'Difference' }, folded(diff(from, to)))
}

// readable formats both texts as JSON if one of them is on a single line.
/** @param {string} a @param {string} b */
function readable(a, b) {
  if ([a, b].every((text) => text === '' || text.trim().includes('\n'))) return [a, b]
  const trees = [a, b].map(parse)
  const fits = [a, b].every((text, i) => trees[i] || text === '')
  return fits ? trees.map((tree) => (tree ? `${pretty(tree)}\n` : '')) : [a, b]
}

// folded omits lines that are far from any difference. The rest of a very long comparison
// gets a button.
/** @param {DiffLine[]} lines @returns {HTMLElement[]} */
function folded(lines) {
  const near = new Uint8Array(lines.length)
  lines.forEach(({ op }, i) => {
    if (op !== ' ') near.fill(1, Math.max(0, i - context), i + context + 1)
  })
  const rows = []
  for (let i = 0; i < lines.length;) {
    if (rows.length >= most) {
      const onclick = () => gap.replaceWith(...folded(lines.slice(i)))
      const label = `Show ${count(lines.length - i, 'more line')}`
      /** @type {HTMLElement} */
      const gap = h('div.gap', null, h('button.link', { type: 'button', onclick }, label))
      return [...rows, gap]
    }
    let to = i
    while (to < lines.length && !near[to]) to++
    if (to - i > context) rows.push(h('div.gap', null, `${count(to - i, 'unchanged line')}`))
    else rows.push(...lines.slice(i, to).map((l) => row(l)))
    if (to > i) {
      i = to
      continue
    }
    const end = Math.min(blockEnd(lines, i), i + most)
    rows.push(...(end > i ? block(lines.slice(i, end)) : [row(lines[i])]))
    i = Math.max(end, i + 1)
  }
  return rows
}

/** @param {DiffLine[]} lines @param {number} i */
function blockEnd(lines, i) {
  while (i < lines.length && lines[i].op !== ' ') i++
  return i
}

// block highlights the differences within lines that were replaced one by one.
/** @param {DiffLine[]} lines */
function block(lines) {
  const less = lines.filter((l) => l.op === '-')
  const more = lines.filter((l) => l.op === '+')
  if (less.length !== more.length) return lines.map((l) => row(l))
  const middles = less.map((l, i) => middleOf(l.text, more[i].text))
  return [...less.map((l, i) => row(l, middles[i])), ...more.map((l, i) => row(l, middles[i]))]
}

/** @type {Record<string, string>} */
const kinds = { '-': 'div.less', '+': 'div.more', ' ': 'div' }

/** @param {DiffLine} line @param {{ head: number, tail: number }} [middle] */
function row({ op, text }, middle) {
  const ends = text.endsWith('\n')
  const line = ends ? text.slice(0, -1) : text
  const parts =
    middle && middle.head + middle.tail > 0
      ? [
          (middle.head > around ? '…' : '') + text.slice(Math.max(0, middle.head - around), middle.head),
          h('mark', null, text.slice(middle.head, text.length - middle.tail).replace(/\n$/, '')),
          line.slice(text.length - middle.tail).slice(0, around) + (middle.tail > around + 1 ? '…' : ''),
        ]
      : line
  return h(kinds[op], { 'data-op': op }, parts, !ends && h('span.dim', null, ' (no newline at the end)'))
}

// A readable comparison of two values.

import { diff, middleOf, pairwise } from './diff.js'
import { h } from './dom.js'
import { count } from './format.js'
import { parse, pretty } from './json.js'
import { same, textOf } from './bytes.js'
import { sectionsOf } from './sections.js'

/** @import { Bytes } from '../types/api.js' */
/** @import { DiffLine } from './diff.js' */

/** @typedef {DiffLine & { middle?: { head: number, tail: number } }} MarkedLine */

const context = 3
const most = 2000 // lines, until the user asks for more
const around = 200 // characters of a changed line before and after its difference
const long = 40 // characters of a line whose difference a cut may hide
const nearby = 10 // lines in each direction, among which the other version of a long line is searched

// diffView compares two values. A missing value counts as empty.
/** @param {Bytes} [before] @param {Bytes} [after] */
export function diffView(before, after) {
  before ??= new Uint8Array()
  after ??= new Uint8Array()
  if (same(before, after)) return h('p.note', null, 'The values are identical.')
  const [a, b] = [textOf(before), textOf(after)]
  if (a === null || b === null) return h('p.note', null, 'The values differ, and at least one of them is not text.')
  const lines = compare(a, b)
  if (!lines) return h('p.note', null, 'The JSON is identical except for whitespace.')
  return h('div.diff', { tabindex: 0, role: 'group', 'aria-label': 'Difference' }, folded(lines))
}

// compare returns the lines of two different texts, or null if they are the same JSON.
/** @param {string} before @param {string} after */
export function compare(before, after) {
  const [a, b] = readable(before, after)
  if (a === b) return null
  // The last newline is worth a remark only if it is new or gone.
  /** @type {(text: string) => string} */
  const end =
    [a, b].some((text) => text.endsWith('\n')) && a && b ? (text) => text : (text) => text.replace(/(?<=[^\n])$/, '\n')
  // Carriage returns are shown unless all lines have one.
  const mixed = /(?<!\r)\n/.test(a + b)
  const [from, to] = [a, b].map((text) => end(mixed ? text.replaceAll('\r\n', '␍\n') : text))
  const shortest = diff(from, to)
  const paired = pairwise(from, to)
  return paired && paired.length <= shortest.length ? paired : shortest
}

// readable formats both texts as JSON if one of them is on a single line.
/** @param {string} a @param {string} b */
function readable(a, b) {
  if ([a, b].every((text) => text === '' || text.trim().includes('\n'))) return [a, b]
  const trees = [a, b].map(parse)
  const fits = [a, b].every((text, i) => trees[i] || text === '')
  return fits ? trees.map((tree) => (tree ? `${pretty(tree)}\n` : '')) : [a, b]
}

// folded omits lines that are far from any difference, except for those that begin its sections. The
// rest of a very long comparison gets a button.
/** @param {DiffLine[]} lines @returns {HTMLElement[]} */
function folded(lines) {
  const near = new Uint8Array(lines.length)
  const sections = sectionsOf(lines)
  lines.forEach(({ op }, i) => {
    if (op === ' ') return
    near.fill(1, Math.max(0, i - context), i + context + 1)
    for (const parent of sections(i)) near[parent] = 1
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
    rows.push(...(end > i ? marked(lines.slice(i, end)) : [lines[i]]).map((l) => row(l)))
    i = Math.max(end, i + 1)
  }
  return rows
}

// blockEnd returns the index of the first unchanged line from i on.
/** @param {DiffLine[]} lines @param {number} i */
export function blockEnd(lines, i) {
  while (i < lines.length && lines[i].op !== ' ') i++
  return i
}

// marked finds the differences within the changed lines of a block.
// The removed lines come first.
/** @param {DiffLine[]} lines @returns {MarkedLine[]} */
export function marked(lines) {
  const less = lines.filter((l) => l.op === '-')
  const more = lines.filter((l) => l.op === '+')
  const oneByOne = less.length === more.length
  /** @param {DiffLine[]} side @param {DiffLine[]} other */
  const mark = (side, other) =>
    side.map((line, i) => {
      const opposite = oneByOne ? middleOf(line.text, other[i].text) : undefined
      const candidates = line.text.length > long ? other.slice(Math.max(0, i - nearby), i + nearby + 1) : []
      return { ...line, middle: isClose(opposite) ? opposite : (closestOf(line, candidates) ?? opposite) }
    })
  return [...mark(less, more), ...mark(more, less)]
}

/** @param {MarkedLine['middle']} middle */
const sharedBy = (middle) => (middle ? middle.head + middle.tail : 0)

// isClose reports whether two lines have so much in common that they seem to be versions of one line.
/** @param {MarkedLine['middle']} middle */
const isClose = (middle) => sharedBy(middle) > long

// closestOf returns how a line differs from the candidate that is most like it, if one is close.
/** @param {DiffLine} line @param {DiffLine[]} candidates */
const closestOf = (line, candidates) =>
  candidates
    .map(({ text }) => middleOf(line.text, text))
    .filter(isClose)
    .sort((a, b) => sharedBy(b) - sharedBy(a))
    .at(0)

/** @type {Record<string, string>} */
const kinds = { '-': 'div.less', '+': 'div.more', ' ': 'div' }

// cut returns the first characters of text.
/** @param {string} text @param {number} length */
export const cut = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text)

// row shows a line. It cuts each of its parts after longest characters.
/** @param {MarkedLine} line */
export function row({ op, text, middle }, longest = Infinity) {
  const ends = text.endsWith('\n')
  const line = ends ? text.slice(0, -1) : text
  const room = Math.min(around, longest / 2)
  const to = text.length - (middle?.tail ?? 0)
  const parts =
    middle && middle.head + middle.tail > 0
      ? [
          (middle.head > room ? '…' : '') + text.slice(Math.max(0, middle.head - room), middle.head),
          h('mark', null, cut(line.slice(middle.head, to), longest)),
          cut(line.slice(to), room),
        ]
      : cut(line, longest)
  return h(kinds[op], { 'data-op': op }, parts, !ends && h('span.dim', null, ' (no newline at the end)'))
}

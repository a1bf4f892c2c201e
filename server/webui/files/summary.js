// The first lines in which two values differ, for cards and previews.

import { same, textOf } from './bytes.js'
import { middleOf } from './diff.js'
import { blockEnd, compare, cut, marked, row } from './diffview.js'
import { h, prose } from './dom.js'
import { count, size } from './format.js'
import { parse } from './json.js'
import { isSecret } from './secrets.js'
import { beginsSection, sectionsOf } from './sections.js'

/** @import { Bytes } from '../types/api.js' */
/** @import { DiffLine } from './diff.js' */
/** @import { MarkedLine } from './diffview.js' */

/** @typedef {{ lines: (MarkedLine | null)[], rest: number }} Excerpt null stands for omitted lines */
/** @typedef {{ before?: string, after?: string }} OneLine */
/** @typedef {Excerpt | OneLine | string} Summary */

const longest = 80 // characters of a line

// summarize returns about as many changed lines as most, or a sentence. A missing file is undefined.
// If either value may have a secret, it hides both: only a parser could find where the secret ends.
/** @param {string} path @param {Bytes} [before] @param {Bytes} [after] @returns {Summary} */
export function summarize(path, before, after, most = 4) {
  if (same(before, after)) return 'written again with the same value'
  if (isSecret(path, before, after)) return 'value hidden'
  const [a, b] = [before, after].map((bytes) => bytes && textOf(bytes))
  if (a === null || b === null) {
    const sizes = [before, after].flatMap((bytes) => (bytes ? size(bytes.length) : []))
    return `${sizes.join(' → ')} of binary data`
  }
  if (!a && !b) return 'empty'
  const texts = [a, b].filter((text) => text !== undefined)
  const sameEnd = new Set(texts.map((text) => text.endsWith('\n'))).size === 1
  if (sameEnd && texts.every((text) => /^.+\n?$/.test(text) && !parse(text)))
    return { before: a?.replace('\n', ''), after: b?.replace('\n', '') }
  const lines = compare(a ?? '', b ?? '')
  return lines ? excerpt(lines, most) : 'the same JSON, with other whitespace'
}

// excerpt returns the first changed lines. Each block of them gets its sections, and the lines beside
// it. The next line is omitted if it begins a section, because the change would seem to be in it.
/** @param {DiffLine[]} all @param {number} most @returns {Excerpt} */
function excerpt(all, most) {
  /** @type {Map<number, MarkedLine>} */
  const shown = new Map() // by index
  const sections = sectionsOf(all)
  let taken = 0
  for (let i = 0; i < all.length && taken < most; i++) {
    if (all[i].op === ' ') continue
    const end = blockEnd(all, i)
    const block = marked(all.slice(i, end))
    const removed = block.filter(({ op }) => op === '-').length
    const room = most - taken
    // If the block is too long, both sides get a share.
    const each = Math.max(Math.ceil(room / 2), room - Math.min(removed, block.length - removed))
    block.forEach((line, j) => {
      if ((j < removed ? j : j - removed) >= each) return
      shown.set(i + j, line)
      taken++
    })
    const parents = all.slice(i, end).flatMap((_, j) => sections(i + j))
    const showsNext = shown.has(end - 1) && end < all.length && !beginsSection(all, end)
    for (const j of [...parents, i - 1, showsNext ? end : -1]) if (all[j]?.op === ' ') shown.set(j, all[j])
    i = end
  }
  const sorted = [...shown].sort(([i], [j]) => i - j)
  return {
    lines: sorted.flatMap(([i, line], n) => (n > 0 && !shown.has(i - 1) ? [null, line] : [line])),
    rest: all.filter(({ op }) => op !== ' ').length - taken,
  }
}

/** @param {OneLine} values */
function oneLine({ before = '', after = '' }) {
  if (!before) return h('ins.added', null, prose(cut(after, longest)))
  if (!after) return prose(cut(before, longest), 'del')
  const { head } = middleOf(before, after)
  const from = head > longest / 2 && Math.max(before.length, after.length) > longest ? head - longest / 4 : 0
  const [a, b] = [before, after].map((text) => (from ? '…' : '') + cut(text.slice(from), longest))
  return [prose(a, 'del'), ' → ', prose(b, 'ins')]
}

// summaryView shows a result of summarize.
/** @param {Summary} summary */
export function summaryView(summary) {
  if (typeof summary === 'string') return h('div.summary', null, h('div.dim', null, summary))
  if (!('lines' in summary)) return h('div.summary', null, h('div', null, oneLine(summary)))
  const { lines, rest } = summary
  return h(
    'div.summary',
    null,
    h(
      'div.diff',
      null,
      lines.map((line) => (line ? row(line, longest) : h('div.gap'))),
    ),
    rest > 0 && h('div.dim', null, `and ${count(rest, 'more changed line')}`),
  )
}

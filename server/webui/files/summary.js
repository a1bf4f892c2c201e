// The first lines in which two values differ, for cards and previews.

import { same, textOf } from './bytes.js'
import { middleOf } from './diff.js'
import { blockEnd, compare, cut, marked, row } from './diffview.js'
import { h, prose } from './dom.js'
import { count, size } from './format.js'
import { parse } from './json.js'

/** @import { Bytes } from '../types/api.js' */
/** @import { DiffLine } from './diff.js' */
/** @import { MarkedLine } from './diffview.js' */

/** @typedef {{ lines: (MarkedLine | null)[], rest: number }} Excerpt null stands for omitted lines */
/** @typedef {{ before?: string, after?: string }} OneLine */
/** @typedef {Excerpt | OneLine | string} Summary */

const longest = 80 // characters of a line

// secret matches the paths, keys and lines whose values should not appear on a shared
// screen unless the user opens them.
export const secret = new RegExp(
  [
    /secret|passw|passphrase|token|credential|private|authorization|bearer/,
    /(?<!by|com|proxy_)pass(?![a-z])|pwd|masterauth/,
    /(api|access)[-_]?key|[-_/.]key\b|\/keys\/|key["']?\s?[:=]|\.pem$/,
    /:\/\/[^\s/:@]*:[^\s@]+@/, // a URL with a password
    /(?<!mailto):(?!\/\/)[^\s@"']{1,256}@(?!sha256:)/, // another address, such as ann:pw@tcp(db)
  ]
    .map((part) => part.source)
    .join('|'),
  'i',
)

// masked shows text from the file at path, unless that file may have a secret. whole is the value
// that text is a part of.
/** @param {string} path @param {unknown} text */
export const masked = (path, text, whole = text) =>
  text && (secret.test(path) || secret.test(String(whole)))
    ? h('span.dim', null, 'value hidden')
    : prose(text, 'bdi.mono')

// summarize returns about as many changed lines as most, or a sentence. A missing file is undefined.
// If either value may have a secret, it hides both: only a parser could find where the secret ends.
/** @param {Bytes} [before] @param {Bytes} [after] @returns {Summary} */
export function summarize(before, after, most = 4) {
  if (same(before, after)) return 'written again with the same value'
  const [a, b] = [before, after].map((bytes) => bytes && textOf(bytes))
  if (a === null || b === null) {
    const sizes = [before, after].flatMap((bytes) => (bytes ? size(bytes.length) : []))
    return `${sizes.join(' → ')} of binary data`
  }
  if (!a && !b) return 'empty'
  const texts = [a, b].filter((text) => text !== undefined)
  if (texts.some((text) => secret.test(text))) return 'value hidden'
  const sameEnd = new Set(texts.map((text) => text.endsWith('\n'))).size === 1
  if (sameEnd && texts.every((text) => /^.+\n?$/.test(text) && !parse(text)))
    return { before: a?.replace('\n', ''), after: b?.replace('\n', '') }
  const lines = compare(a ?? '', b ?? '')
  return lines ? excerpt(lines, most) : 'the same JSON, with other whitespace'
}

// excerpt returns the first changed lines. Each block of them gets the lines beside it, and the line
// under which it is indented.
/** @param {DiffLine[]} all @param {number} most @returns {Excerpt} */
function excerpt(all, most) {
  /** @type {Map<number, MarkedLine>} */
  const shown = new Map() // by index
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
    const depth = all[i].text.search(/\S/)
    const parent = all.slice(0, i).findLastIndex(({ text }) => /\S/.test(text.slice(0, Math.max(depth, 0))))
    for (const j of [parent, i - 1, shown.has(end - 1) ? end : -1]) if (all[j]?.op === ' ') shown.set(j, all[j])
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

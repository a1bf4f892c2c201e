// The difference between two values in a few words, such as "workers 12 → 20".

import { same, textOf } from './bytes.js'
import { middleOf } from './diff.js'
import { h, name, prose } from './dom.js'
import { count, size } from './format.js'
import { parse } from './json.js'
import { must } from './narrow.js'

/** @import { Bytes } from '../types/api.js' */
/** @import { JSONNode } from './json.js' */

/** @typedef {{ key: string, value: string, bare: boolean }} Setting */
/** @typedef {{ key: string, before?: string, after?: string, hidden: boolean }} Difference */
/** @typedef {Difference[] | string} Summary */
/** @typedef {(key: string, value: string, id?: string) => void} Add */

const longest = 80 // characters of a value

// secret matches the paths, keys and lines whose values should not appear on a shared
// screen unless the user opens them.
export const secret = new RegExp(
  [
    /secret|passw|passphrase|token|credential|private|authorization|bearer/,
    /(?<!by|com|proxy_)pass(?![a-z])|pwd|masterauth/,
    /(api|access)[-_]?key|_key\b|\.(key|pem)$/,
    /:\/\/[^\s/:@]*:[^\s@]+@/, // a URL with a password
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

// summarize returns the differences as rows {key, before, after, hidden}, or as a sentence.
// A missing file is undefined.
/** @param {Bytes} [before] @param {Bytes} [after] @returns {Summary} */
export function summarize(before, after) {
  if (same(before, after)) return 'written again with the same value'
  const texts = [before, after].map((bytes) => (bytes ? textOf(bytes) : ''))
  if (!texts.every((text) => text !== null))
    return (
      [before, after]
        .filter((bytes) => bytes !== undefined)
        .map((bytes) => size(bytes.length))
        .join(' → ') + ' of binary data'
    )
  if (texts.some((text) => /PRIVATE KEY.*-----\r?$/m.test(text))) return 'value hidden'
  const hasSecret = texts.some((text) => secret.test(text))
  const [a, b] = texts.map(settingsOf)
  const rows = [...new Set([...b.keys(), ...a.keys()])]
    .filter((id) => a.get(id)?.value !== b.get(id)?.value)
    .map((id) => ({
      key: must(a.get(id) ?? b.get(id)).key,
      before: a.get(id)?.value,
      after: b.get(id)?.value,
      hidden: [a.get(id), b.get(id)].some((setting) => setting && isSecret(setting, hasSecret)),
    }))
  const [from, to] = texts.map((text) => (text.includes('\r\n') ? 'CRLF' : text.includes('\n') ? 'LF' : ''))
  if (from && to && from !== to) rows.unshift({ key: 'line ends', before: from, after: to, hidden: false })
  return rows.length ? rows : before && after ? 'only spacing or order changed' : 'empty'
}

// isSecret reports whether to hide a setting. If it has no name of its own, the name may be
// on another line, so any secret in its text counts.
/** @param {Setting} setting @param {boolean} hasSecret */
function isSecret({ key, value, bare }, hasSecret) {
  const unnamed = bare || /(^|\.)value$/i.test(key)
  return secret.test(key) || secret.test(value) || (unnamed && hasSecret)
}

// settingsOf returns the settings {key, value, bare} in a text, by an id that other
// versions share.
/** @param {string} text */
function settingsOf(text) {
  /** @type {Map<string, Setting>} */
  const settings = new Map()
  /** @type {Map<string, number>} */
  const seen = new Map()
  /** @type {Add} */
  const add = (key, value, id = key) => {
    seen.set(id, (seen.get(id) ?? 0) + 1)
    settings.set(`${seen.get(id)} ${id}`, { key, value, bare: id !== key })
  }
  const tree = parse(text)
  if (tree) addMembers(tree, '', add)
  else addLines(text.trimEnd().split(/\r?\n/), add)
  return settings
}

/** @param {JSONNode} node @param {string} key @param {Add} add */
function addMembers(node, key, add) {
  if (!node.items?.length) return add(key, node.items ? node.open + node.close : node.raw)
  node.items.forEach((item, i) => {
    if (item.key) addMembers(item.value, `${key}${key && '.'}${item.key.slice(1, -1)}`, add)
    else if (item.value.items) addMembers(item.value, `${key}[${i}]`, add)
    else add(key, item.value.raw, `${key}\n${item.value.raw}`) // an element of a list is added or removed
  })
}

// addLines reads "key: value" and "key=value". Indented lines belong to the key above,
// and all lines to their [section].
/** @param {string[]} lines @param {Add} add */
function addLines(lines, add) {
  /** @type {{ indent: number, key: string }[]} */
  let parents = []
  for (const line of lines.filter((text) => text.trim())) {
    const [, section] = /^\[+([^\]]+)\]+\s*$/.exec(line) ?? []
    if (section) parents = []
    const indent = line.length - line.trimStart().length
    while ((parents.at(-1)?.indent ?? -1) >= indent) parents.pop()
    const path = parents.map((parent) => parent.key)
    const [, key, value] = /^(?:export +)?([\w./-]+)(?::(?=\s|$)| *=)\s*(.*)$/.exec(line.trim()) ?? []
    if (!key) add(path.join('.'), line.trim(), lines.length > 1 ? `${path}\n${line.trim()}` : '')
    else if (value || !line.trimEnd().endsWith(':')) add([...path, key].join('.'), value || '""')
    if (key) parents.push({ indent, key })
    if (section) parents.push({ indent: -1, key: section })
  }
}

/** @param {string} text */
const cut = (text, from = 0) =>
  `${from ? '…' : ''}${text.slice(from, from + longest)}${text.length > from + longest ? '…' : ''}`

/** @param {Difference} difference */
function row({ key, before, after, hidden }) {
  const label = key && [name(cut(key), 'bdi.setting'), ' ']
  if (hidden) return h('div', null, label, h('span.dim', null, 'value hidden'))
  if (before === undefined) return h('div', null, h('ins.added', null, label, prose(cut(must(after)))))
  if (after === undefined) return h('div', null, h('del.removed', null, label, prose(cut(before))))
  const { head } = middleOf(before, after)
  const from = head > longest / 2 && Math.max(before.length, after.length) > longest ? head - longest / 4 : 0
  return h('div', null, label, prose(cut(before, from), 'del'), ' → ', prose(cut(after, from), 'ins'))
}

// summaryView shows a result of summarize, with at most the given number of rows.
/** @param {Summary} summary */
export function summaryView(summary, most = 3) {
  if (typeof summary === 'string') return h('div.summary', null, h('div.dim', null, summary))
  const shown = summary.length > most + 1 ? summary.slice(0, most) : summary
  const rest = summary.length - shown.length
  return h('div.summary', null, shown.map(row), rest > 0 && h('div.dim', null, `and ${count(rest, 'more setting')}`))
}

// A three-way merge: it combines two versions of a text that have a common base.

import { textOf } from './bytes.js'
import { diff, lines } from './diff.js'
import { parse } from './json.js'
import { must } from './narrow.js'

/** @import { Bytes } from '../types/api.js' */
/** @import { DiffLine } from './diff.js' */
/** @import { JSONNode } from './json.js' */

// An edit replaces the parts from..to of the base. side is 0 for mine, and 1 for theirs.
/** @typedef {{ from: number, to: number, added: string[], side: number }} Edit */
/** @typedef {{ from: number, to: number, edits: Edit[] }} Group */

// members cuts JSON after each comma and bracket, and between a value and the next one.
/** @param {string} text @returns {string[]} */
const members = (text) => text.match(/(?:"(?:[^"\\]|\\.)*"|[^"{}[\],])+|[^]/g) ?? []

// merge returns {text, clean}. If both versions changed the same lines or neighboring ones, clean
// is false, and text has both versions of these lines between markers. JSON on a single line is
// merged by its members, but markers never cut that line.
/** @param {string} base @param {string} mine @param {string} theirs */
export function merge(base, mine, theirs) {
  const json = [base, mine, theirs].every(parse)
  const split = json && !base.trim().includes('\n') ? members : lines
  const parts = split(base)
  const edits = [mine, theirs].flatMap((text, side) => editsOf(diff(base, text, split), side))
  const groups = touching(parts, edits)
  const join = split === members ? combineMembers : combine
  const merged = join(parts, groups)
  if (!merged.clean || (json ? soundJSON : soundLines)(merged.text, [mine, theirs])) return merged
  // Edits in different places contradict each other, for example by adding the same key.
  return join(parts, [{ from: groups[0].from, to: must(groups.at(-1)).to, edits }])
}

// combineMembers is like combine, but a conflict offers the whole text twice.
/** @param {string[]} parts @param {Group[]} groups */
function combineMembers(parts, groups) {
  const mine = combine(parts, groups, (text, left) => text + left)
  if (mine.clean) return mine
  const theirs = combine(parts, groups, (text, _, right) => text + right)
  return { text: withMarkers('', mine.text, theirs.text), clean: false }
}

/** @param {string} text @param {string} left @param {string} right */
const withMarkers = (text, left, right) =>
  `${line(text)}<<<<<<< mine\n${line(left)}=======\n${line(right)}>>>>>>> theirs\n`

// combine applies all edits. conflict appends two versions that don't fit to the text so far.
/** @param {string[]} parts @param {Group[]} groups */
function combine(parts, groups, conflict = withMarkers) {
  let text = ''
  let clean = true
  let done = 0
  for (const group of groups) {
    const [a, b] = [0, 1].map((side) => group.edits.filter((edit) => edit.side === side))
    const [left, right] = [a, b].map((edits) => apply(parts, group, edits))
    const fits = !a.length || !b.length || left === right
    clean &&= fits
    text += parts.slice(done, group.from).join('')
    text = fits ? text + (a.length ? left : right) : conflict(text, left, right)
    done = group.to
  }
  return { text: text + parts.slice(done).join(''), clean }
}

// mergeValues is like merge for values. It returns null if one of them is missing or binary.
/** @param {Bytes} [base] @param {Bytes} [mine] @param {Bytes} [theirs] */
export function mergeValues(base, mine, theirs) {
  const texts = [base, mine, theirs].map((bytes) => (bytes ? textOf(bytes) : null))
  return texts.every((text) => text !== null) ? merge(texts[0], texts[1], texts[2]) : null
}

// soundJSON reports whether a merged text is JSON, and repeats no more keys than its sides.
/** @param {string} text @param {string[]} sides */
function soundJSON(text, sides) {
  const tree = parse(text)
  return tree !== null && sides.some((side) => duplicates(tree) <= duplicates(must(parse(side))))
}

// soundLines reports whether a merged text repeats only keys that one of its sides repeats.
/** @param {string} text @param {string[]} sides */
function soundLines(text, sides) {
  const allowed = new Set(sides.flatMap(repeatedKeys))
  return repeatedKeys(text).every((key) => allowed.has(key))
}

// repeatedKeys returns the keys that occur twice in one [section] or indented block, as in
// YAML, TOML, INI and .env files. The key of a line is its first word.
/** @param {string} text */
function repeatedKeys(text) {
  const repeated = []
  /** @type {{ indent: number, key: string, seen: Set<string> }[]} */
  const blocks = [{ indent: -2, key: '', seen: new Set() }]
  for (const line of text.split('\n')) {
    const [, space, dash, key] = /^(\s*)(- +)?(?:export +)?["']?(\[.*\]|[^\s"':=#;{}\]]+)/.exec(line) ?? []
    if (!key) continue
    const indent = key[0] === '[' && !space && !dash ? -1 : space.length
    while (must(blocks.at(-1)).indent >= indent) blocks.pop()
    const parent = must(blocks.at(-1))
    const path = `${parent.key}\n${key}`
    if (parent.seen.has(key) && !dash) repeated.push(path)
    if (!dash) parent.seen.add(key)
    blocks.push({ indent, key: path, seen: new Set(dash ? [key] : []) })
  }
  return repeated
}

export const aboutMarkers = 'Choose between the lines after <<<<<<< and before >>>>>>>, and delete the markers.'

/** @param {string} text */
export const hasMarkers = (text) => /^(<{7} mine|>{7} theirs)$/m.test(text)

/** @param {string} text */
const line = (text) => text.replace(/(?<=[^\n])$/, '\n')

// duplicates counts repeated keys. They appear if both versions add the same key.
/** @param {JSONNode} node @returns {number} */
const duplicates = ({ open, items = [] }) =>
  items.reduce(
    (n, item) => n + duplicates(item.value),
    open === '{' ? items.length - new Set(items.map((item) => item.key)).size : 0,
  )

/** @param {DiffLine[]} steps @param {number} side */
function editsOf(steps, side) {
  const edits = []
  let at = 0
  /** @type {Edit | null} */
  let edit = null
  for (const { op, text } of steps) {
    if (op === ' ') edit = null
    else if (!edit) edits.push((edit = { from: at, to: at, added: [], side }))
    if (op === '+') must(edit).added.push(text)
    else at++
    if (edit) edit.to = at
  }
  return edits
}

// touching groups edits that have no unchanged part between them.
/** @param {string[]} parts @param {Edit[]} edits */
function touching(parts, edits) {
  /** @type {Group[]} */
  const groups = []
  for (const group of edits.map((edit) => extentOf(parts, edit)).sort((a, b) => a.from - b.from)) {
    const last = groups.at(-1)
    if (last && group.from <= last.to) {
      last.edits.push(...group.edits)
      last.to = Math.max(last.to, group.to)
    } else groups.push(group)
  }
  return groups
}

// extentOf returns all parts that the author of an edit may have meant. If the entries of a list
// begin with the same line, for example, the diff doesn't show which of these lines was deleted.
/** @param {string[]} parts @param {Edit} edit @returns {Group} */
function extentOf(parts, edit) {
  const { from, to, added } = edit
  if (from < to && added.length) return { from, to, edits: [edit] }
  const block = added.length ? added : parts.slice(from, to)
  let up = 0
  while (parts[from - 1 - up] === block.at(-1 - (up % block.length))) up++
  let down = 0
  while (parts[to + down] === block[down % block.length]) down++
  return { from: from - up, to: to + down, edits: [edit] }
}

/** @param {string[]} parts @param {{ from: number, to: number }} range @param {Edit[]} edits */
function apply(parts, { from, to }, edits) {
  let text = ''
  for (const edit of edits.toSorted((a, b) => a.from - b.from)) {
    text += parts.slice(from, edit.from).join('') + edit.added.join('')
    from = edit.to
  }
  return text + parts.slice(from, to).join('')
}

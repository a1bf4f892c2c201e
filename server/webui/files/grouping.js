// A change, as people see it, is a transaction or all parts of a large command. The marks in their
// reasons show which belong together, and which have undone others. The node supplies the patterns
// (internal/format/marks). Anyone can write a mark, so they decide only what is shown, and
// claims.js checks those of an undo.

import { who } from './format.js'
import { marks } from './shapes.js'

/** @import { Txn } from '../types/api.js' */

/** @typedef {{ revs: string, ranges: number[][], partial: boolean }} UndoMark */
/** @typedef {{ text: string, first: number, part: number, continues: boolean, undo?: UndoMark }} Marks */
/**
 * Grouped has the rev of its first part, and the time of its last. repeats counts the similar changes
 * before it that it stands for, and from is the rev of the oldest.
 * @typedef {Txn & {
 *   revs: number[], parts: number, undo?: UndoMark, isRedo: boolean, undone?: { by: Grouped, partial: boolean },
 *   repeats?: number, from?: number
 * }} Grouped
 */

const longestRun = 3 // similar changes that get a card each
const mostOpen = 1000 // undos whose revs are searched at the same time

/** @type {WeakMap<Txn, Marks>} */
const parsed = new WeakMap()

// restored has how many of its files an undo has really restored, by its last rev.
/** @type {Map<number, 'all' | 'some' | 'none'>} */
export const restored = new Map()

// marksOf returns the marks of txn, without what the values of its files have disproved.
/** @param {Txn} txn @returns {Marks} */
function marksOf(txn) {
  const claimed = parseReason(txn)
  const files = claimed.undo && restored.get(txn.rev)
  if (files === 'none') return { ...claimed, text: txn.reason, undo: undefined }
  return claimed.undo && files === 'some' ? { ...claimed, undo: { ...claimed.undo, partial: true } } : claimed
}

// parseReason divides the reason of txn. first is 0 unless txn is one of several parts.
/** @param {Txn} txn @returns {Marks} */
function parseReason(txn) {
  const known = parsed.get(txn)
  if (known) return known
  const [continues, begun = ''] = marks.continues.exec(txn.reason) ?? ['', txn.reason]
  const [, text = '', part = 1, first = continues ? txn.rev : 0] = marks.part.exec(begun) ?? ['', begun]
  const [, partial, revs, own = ''] = marks.undo.exec(text) ?? ['', '', '', text]
  const ranges = revs.match(/\d+(-\d+)?/g)?.map((range) => range.split('-').map(Number))
  const undo = ranges && { revs, ranges, partial: Boolean(partial) }
  const result = { text: own, first: Number(first), part: Number(part), continues: Boolean(continues), undo }
  parsed.set(txn, result)
  return result
}

// grouped yields the changes up to the rev at, starting with the newest. If at is 0, it yields all.
// Of many similar changes in a row, it yields only the newest.
/** @param {Txn[]} txns starting with the oldest @param {number} at @returns {Generator<Grouped, undefined>} */
export function* grouped(txns, at) {
  /** @type {Set<Txn>} */
  const taken = new Set()
  /** @type {Grouped[]} */
  let undos = [] // those that are still in effect, and name an earlier rev
  for (let i = txns.findLastIndex((txn) => !at || txn.rev <= at); i >= 0; i--) {
    if (taken.has(txns[i])) continue
    const parts = partsUpTo(txns, i)
    for (const part of parts.slice(0, -1)) taken.add(part)
    const change = joined(parts)
    change.isRedo = isRedo(txns, i)
    undos = undos.filter(({ undo }) => undo && undo.ranges[0][0] <= txns[i].rev).slice(-mostOpen)
    const takers = undos.filter((undo) => takesBack(undo, change))
    const by = takers.findLast(isComplete) ?? takers.at(-1)
    if (by) change.undone = { by, partial: !isComplete(by) }
    if (change.undo && !isUndone(change)) undos.push(change)
    const isPlain = change.parts === 1 && !change.undo && !change.undone
    const start = isPlain ? startOfRun(txns, i, undos) : i
    if (i - start >= longestRun) {
      Object.assign(change, { repeats: i - start, from: txns[start].rev })
      i = start
    }
    yield change
  }
}

// similar reports whether two transactions look like a program rewriting its file.
/** @param {Txn} a @param {Txn} b */
const similar = (a, b) =>
  a.changes.length === 1 &&
  b.changes.length === 1 &&
  a.changes[0].path === b.changes[0].path &&
  !a.changes[0].del &&
  !b.changes[0].del &&
  a.reason === b.reason &&
  who(a.author) === who(b.author)

// startOfRun returns the index at which the similar transactions up to txns[i] begin. A run ends with
// its day, and at a rev that one of undos names. It can fill the journal, and each new change draws
// it again, so a binary search spares it the parsing of all times.
/** @param {Txn[]} txns @param {number} i @param {Grouped[]} undos */
function startOfRun(txns, i, undos) {
  if (i === 0 || !similar(txns[i], txns[i - 1])) return i
  const midnight = new Date(txns[i].time).setHours(0, 0, 0, 0)
  let firstOfDay = 0
  for (let end = i; firstOfDay < end;) {
    const middle = (firstOfDay + end) >> 1
    if (Date.parse(txns[middle].time) < midnight) firstOfDay = middle + 1
    else end = middle
  }
  let start = i
  /** @param {Grouped} undo */
  const namesPrevious = (undo) => names(undo, txns[start - 1].rev)
  while (start > firstOfDay && similar(txns[i], txns[start - 1]) && !undos.some(namesPrevious)) start--
  return start
}

/** @param {Grouped} change */
export const isUndone = ({ undone }) => Boolean(undone && !undone.partial)

// offersRedo reports whether the undo of a change would bring another one back.
/** @param {Grouped} change */
export const offersRedo = ({ undo, isRedo }) => Boolean(undo) && !isRedo

/** @param {Grouped} undo */
const isComplete = ({ undo, undone, parts, revs }) => !undo?.partial && !undone && parts === revs.length

// partsUpTo returns txns[i], after the earlier parts of its change.
/** @param {Txn[]} txns @param {number} i */
function partsUpTo(txns, i) {
  const { first, part } = marksOf(txns[i])
  const parts = [txns[i]]
  for (let j = i - 1; parts.length < part && j >= 0 && txns[j].rev >= first; j--) {
    if (marksOf(txns[j]).first === first && who(txns[j].author) === who(txns[i].author)) parts.push(txns[j])
  }
  return parts.reverse()
}

// joined returns the change that has these parts. If its end is missing, it counts one more.
/** @param {Txn[]} parts @returns {Grouped} */
function joined(parts) {
  const last = parts[parts.length - 1]
  const { text, part, continues, undo } = marksOf(last)
  return {
    rev: parts[0].rev,
    time: last.time,
    author: last.author,
    reason: text,
    changes: parts.length > 1 ? parts.flatMap((txn) => txn.changes) : last.changes,
    revs: parts.map((txn) => txn.rev),
    parts: part + Number(continues),
    undo,
    isRedo: false,
  }
}

// names reports whether the reason of an undo has a rev.
/** @param {Grouped} undo @param {number} rev */
export const names = ({ undo }, rev) => Boolean(undo?.ranges.some(([from, to = from]) => from <= rev && rev <= to))

// takesBack reports whether undo names a rev of change, and has changed one of its files.
/** @param {Grouped} undo @param {Grouped} change */
function takesBack(undo, change) {
  if (!change.revs.some((rev) => names(undo, rev))) return false
  const paths = new Set(change.changes.map(({ path }) => path))
  return undo.changes.some(({ path }) => paths.has(path))
}

// isRedo reports whether txns[i] undoes only an undo, which is not itself a redo.
/** @param {Txn[]} txns @param {number} i */
function isRedo(txns, i) {
  let redo = false
  for (;;) {
    const rev = Number(marksOf(txns[i]).undo?.revs) // NaN for several
    do i--
    while (txns[i]?.rev > rev)
    if (txns[i]?.rev !== rev || !marksOf(txns[i]).undo) return redo
    redo = !redo
  }
}

// changeAt returns the change to which txn belongs, as far as txns show it.
/** @param {Txn[]} txns @param {Txn} txn @param {number} at */
export const changeAt = (txns, txn, at) =>
  firstOf(grouped(txns, at), 1, ({ revs }) => revs.includes(txn.rev)).at(0) ?? joined([txn])

// firstOf returns the first n items that pass test, and asks for no more. Safari before 18.4 has no
// methods of iterators for that.
/** @template T @param {Iterable<T>} items @param {number} n @param {(item: T) => boolean} [test] */
export function firstOf(items, n, test = () => true) {
  const found = []
  for (const item of items) {
    if (test(item)) found.push(item)
    if (found.length === n) break
  }
  return found
}

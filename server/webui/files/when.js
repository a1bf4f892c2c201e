// Times that people type, and the revs that belong to them.

import * as api from './api.js'
import { feed } from './feed.js'
import { clock, now } from './format.js'

/** @typedef {{ rev: number, time?: undefined } | { rev?: undefined, time: number }} When */

/** @type {Record<string, number>} */
const units = { s: 1000, m: 60000, h: 3600000, d: 86400000 }
const duration = /^(\d+(?:\.\d+)?) ?(s|secs?|seconds?|m|mins?|minutes?|h|hours?|d|days?)(?: ago)?$/
const local = /^(?:(today|yesterday)|(\d{4})-(\d\d?)-(\d\d?))?(?:(?:^|[ t])(\d\d?):(\d\d)(?::(\d\d))?)?$/

// parseWhen returns {rev} or {time} for a text such as "rev 812", "10m", "14:05",
// "yesterday 14:05" or "2026-12-23 14:05". It returns null for any other text.
/** @param {string} text @returns {When | null} */
export function parseWhen(text, present = now()) {
  text = text.trim().toLowerCase().replace(/\s+/g, ' ')
  const rev = /^(?:rev ?)?([1-9]\d{0,14})$/.exec(text)
  if (rev) return { rev: Number(rev[1]) }
  const before = duration.exec(text)
  if (before) return valid(Math.round(present - Number(before[1]) * units[before[2][0]]))
  if (/^\d{4}-.*:.*(z|[+-]\d\d:?\d\d)$/.test(text)) return valid(Date.parse(text.toUpperCase()) + 999)
  const [all, day, ...digits] = local.exec(text) ?? []
  const [year, month, date, hours, minutes, seconds] = digits.map((part) => Number(part ?? 0))
  const hasDate = Boolean(digits[0])
  const hasSeconds = Boolean(digits[5])
  if (!all || hours > 23 || minutes > 59 || seconds > 59) return null
  const t = hasDate ? new Date(year, month - 1, date) : new Date(present)
  if (hasDate && (t.getMonth() !== month - 1 || t.getDate() !== date)) return null
  t.setHours(hours, minutes, seconds, hasSeconds ? 999 : 0) // a time with seconds includes that second
  if (day === 'yesterday' || (!day && !hasDate && t.getTime() - present > 999)) t.setDate(t.getDate() - 1)
  return valid(t.getTime())
}

/** @param {number} time */
const valid = (time) => (time > 0 ? { time } : null)

// revOf returns the rev of a result of parseWhen. It throws if the history lacks that rev.
/** @param {When} when */
export async function revOf({ rev, time }) {
  if (rev !== undefined) return api.checkRev(rev).then(() => rev)
  if (time > now() + 1000) throw new Error(`${clock(time)} is in the future.`)
  return revAt(time, feed.rev)
}

// revAt returns the rev of the visible files at a time. Times never decrease with the rev, so
// it bisects the log. It throws if the history starts later.
/** @param {number} time @param {number} newest */
export async function revAt(time, newest) {
  const glob = api.scope()
  /** @param {number} to */
  const upTo = (to) => api.log({ glob, to, limit: 1 })
  const { oldest, since = '' } = await upTo(0)
  const known = Date.parse(since) > time && (await partialRevAt(time, glob).catch(() => 0))
  if (known) return known
  let low = oldest // the result is between low and high
  let high = newest
  let found = Date.parse(since) <= time
  let next = null // the first known change after the time
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    const [change] = await upTo(middle)
    if (change && Date.parse(change.time) > time) {
      next = change
      high = change.rev - 1
    } else {
      found ||= Boolean(change)
      low = middle
    }
  }
  if (!found) throw new Error(next ? `The history starts later, at ${clock(next.time)}.` : 'The history is empty.')
  return low
}

// partialRevAt returns a rev at which all files of glob that can be read are as they were at a
// time. It is for a time before the reach of glob, where the log has holes.
/** @param {number} time @param {string} glob */
async function partialRevAt(time, glob) {
  const gaps = await api.gaps(glob, { time })
  return gaps.reduce((rev, gap) => (Date.parse(gap.time) <= time ? Math.max(rev, gap.rev) : rev), gaps.rev)
}

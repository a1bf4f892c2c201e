// Plans that return files to earlier values, and their execution. A plan is a list of
// steps {path, rev, now, bytes}: the file has the value now at rev, and gets the value
// bytes. A missing value is a missing file. lost is the later change that a step discards.
// Plans omit the files of programs, and delete no file that these need.

import * as api from './api.js'
import { bytesOf, same } from './bytes.js'
import { count, number, parent, who, word } from './format.js'
import { isLive, kindOf, neededBy, ofCluster } from './livestate.js'
import { mergeValues } from './merge.js'
import { asFailure } from './narrow.js'
import { readerOf, sidesOf, version } from './versions.js'

/** @import { Bytes, Change, Entry, Gap } from '../types/api.js' */

/** @typedef {Entry & { del?: false } | { del: true }} Later */
/** @typedef {{ path: string, rev: number, now?: Bytes, bytes?: Bytes, kept?: Later | null, lost?: Later | null }} Step */
/** @typedef {Step[] & { skipped?: Gap[], warning?: string | false }} Plan */
/** @typedef {{ path: string, dir?: boolean, at: number }} Target */

const mostFiles = 65535 // in a plan; as many as the page deletes
const txnLimit = { steps: 128, bytes: 6 << 20 } // of a plan that one transaction can't hold
const mostBytes = 8 << 20 // of any transaction
const batchGap = 60000 // most milliseconds between two transactions of one command

/** @param {string} path @param {Entry | null} file @param {Bytes} [bytes] @returns {Step} */
const stepOf = (path, file, bytes) => ({ path, rev: file?.rev ?? 0, now: file?.bytes, bytes })
/** @param {Step} step */
const needed = (step) => !same(step.now, step.bytes)

// allowed returns the steps that change something, except those that delete a file that is
// in use, such as the settings of a Redis group.
/** @param {Step[]} steps */
async function allowed(steps) {
  const kept = []
  for (const step of steps.filter(needed)) {
    const by = !step.bytes && neededBy(step.path)
    if (!by || !isLive(await version(by, 0))) kept.push(step)
  }
  return kept
}

// planUndo returns the plan that undoes a transaction. If a file has changed again,
// its step has the later version as kept, or as lost if the two can't be merged.
/** @param {{ changes: Change[] }} txn */
export async function planUndo(txn) {
  const read = readerOf(txn.changes.map((change) => change.path))
  /** @type {(Step | Step[])[]} */
  const steps = await Promise.all(
    txn.changes
      .filter((change) => !ofCluster(change.path))
      .map(async (change) => {
        const [{ before, after, previous }, file] = await Promise.all([sidesOf(change, read), read(change.path, 0)])
        if ([previous, { ...change, bytes: after ?? before }, file].some(isLive)) return []
        if (same(file?.bytes, after)) return stepOf(change.path, file, before)
        if (same(before, after)) return stepOf(change.path, file, file?.bytes)
        const merged = mergeValues(after, before, file?.bytes)
        if (merged?.clean) return { ...stepOf(change.path, file, bytesOf(merged.text)), kept: file }
        return { ...stepOf(change.path, file, before), lost: file ?? { del: true } }
      }),
  )
  return allowed(steps.flat())
}

// planPath returns the plan that returns a file or directory to its state at a rev. dir reports
// whether it was a directory then. If it has since become the other kind, the plan deletes that.
/** @param {Target} target @param {boolean} [partial] */
export async function planPath({ path, dir, at }, partial) {
  if (!dir) {
    const [own, isDir] = await Promise.all([planFile(path, at), api.anyFile(api.globBelow(path), 0)])
    return isDir ? [...own, ...(await planDir(path, at))] : own
  }
  const plan = await planDir(path, at, partial)
  const file = path !== api.root() && (await version(path, 0))
  if (file && !isLive(file)) plan.push({ ...stepOf(path, file), lost: file })
  return plan
}

// beforeDeletion returns the rev before the command that has deleted a directory. last is its last
// change there. Where one transaction can't delete all files, a command sends full batches first.
/** @param {string} dir @param {Change} last @returns {Promise<number>} */
export async function beforeDeletion(dir, last) {
  const [previous] = await api.log({ glob: api.globBelow(dir), to: last.rev - 1, limit: 1 })
  const alike =
    previous?.del &&
    who(previous.author) === who(last.author) &&
    previous.message === last.message &&
    Date.parse(last.time) - Date.parse(previous.time) < batchGap
  if (!alike) return last.rev - 1
  const txn = await api.log({ glob: api.scope(), from: previous.rev, to: previous.rev, limit: txnLimit.steps + 1 })
  return txn.length === txnLimit.steps ? beforeDeletion(dir, previous) : last.rev - 1
}

// planFile returns the plan that gives a file the value that it had at a rev.
/** @param {string} path @param {number} at */
async function planFile(path, at, read = version) {
  const [then, file] = await Promise.all([read(path, at), read(path, 0)])
  return isLive(then) || isLive(file) ? [] : allowed([{ ...stepOf(path, file, then?.bytes), lost: file }])
}

// planDir returns the plan that returns a directory to its state at a rev. If some of its files
// don't go back that far, it throws an error with their gaps. With partial, the plan omits them
// instead, and has them as skipped.
/** @param {string} dir @param {number} at @param {boolean} [partial] */
export async function planDir(dir, at, partial) {
  const glob = api.globBelow(dir)
  /** @type {Map<string, Gap>} */
  const skipped = new Map()
  /** @param {Gap} gap */
  const skip = (gap) => skipped.set(gap.dir ? `${gap.path}/` : gap.path, gap)
  const then = await revsOf(dir, at, partial ? skip : undefined).catch(async (error) => {
    if (error.code === 'TOO_LATE' && !partial) error.gaps = await api.gaps(glob, { at }).catch(() => null)
    throw error
  })
  const now = await revsOf(dir, 0)
  /** @param {string} path */
  const differs = (path) => then.get(path) !== now.get(path) && !skipped.has(path)
  const paths = [...new Set([...then.keys(), ...now.keys()])].filter(differs)
  if (paths.length > mostFiles) {
    const command = `doozer revert ${word(glob)} --to ${at}${partial ? ' --partial' : ''}`
    throw new Error(
      `${number(paths.length)} files differ, and the page restores at most ${number(mostFiles)}. Run: ${command}`,
    )
  }
  // A partial list also omits what is unknown, so only planFile proves that a file is new.
  const read = readerOf(paths)
  /** @param {string} path */
  const planKnown = (path) =>
    planFile(path, at, read).catch(async (error) => {
      if (!partial || error.code !== 'TOO_LATE') throw error
      for (const gap of await api.gaps(path, { at })) skip(gap)
      return []
    })
  const steps = (await Promise.all(paths.map(planKnown))).flat()
  // A deletion may have left the history meanwhile.
  if (partial) for (const gap of await api.gaps(glob, { at })) if (gap.dir) skip(gap)
  return Object.assign(steps, { skipped: [...skipped.values()] })
}

// revsOf returns the revs of the files below dir by path. If skip is given, it gets the gaps.
/** @param {string} dir @param {number} at @param {(gap: Gap) => void} [skip] */
async function revsOf(dir, at, skip) {
  const partial = Boolean(skip)
  /** @type {Map<string, number>} */
  const revs = new Map()
  /** @type {Set<string>} */
  const doubtful = new Set() // directories in which only the values show what is live state
  for await (const page of api.list({ glob: api.globBelow(dir), at, partial })) {
    for (const gap of page.gaps) skip?.(gap)
    for (const file of page.files) {
      if (kindOf(file.path)) doubtful.add(dir === '/' ? file.path.split('/', 2).join('/') : dir)
      else if (!ofCluster(file.path)) revs.set(file.path, file.rev)
    }
  }
  for (const below of doubtful) {
    for await (const page of api.list({ glob: api.globBelow(below), at, values: true, partial })) {
      for (const file of page.files) if (!isLive(file)) revs.set(file.path, file.rev)
    }
  }
  return revs
}

// conditionsOf returns the steps that can be conditions. A directory that a file replaces is not
// missing, but the deletions of its files have their own conditions.
/** @param {Step[]} steps */
function conditionsOf(steps) {
  /** @type {Set<string>} */
  const emptied = new Set()
  for (const step of steps.filter(({ bytes }) => !bytes)) {
    for (let dir = parent(step.path); !emptied.has(dir); dir = parent(dir)) emptied.add(dir)
  }
  return steps.filter((step) => !emptied.has(step.path))
}

// execute applies a plan in as few transactions as possible, and returns their revs.
// Deletions come first, because a file may replace a directory.
/** @param {Step[]} plan @param {string} message */
export async function execute(plan, message) {
  const steps = [...plan.filter((step) => !step.bytes), ...plan.filter((step) => step.bytes)]
  if (steps.reduce((sum, step) => sum + (step.bytes?.length ?? 0), 0) <= mostBytes) {
    try {
      return [(await api.txn(steps, message, conditionsOf(steps))).rev]
    } catch (thrown) {
      const error = asFailure(thrown)
      // The plan is too large. Other errors name a file.
      if (!['BAD_REQUEST', 'TOO_LARGE'].includes(error.code ?? '') || error.path) throw error
    }
  }
  const revs = []
  for (let done = 0; done < steps.length;) {
    let bytes = 0
    const batch = steps
      .slice(done, done + txnLimit.steps)
      .filter((step) => (bytes += step.bytes?.length ?? 0) <= txnLimit.bytes)
    try {
      revs.push((await api.txn(batch, message, conditionsOf(batch))).rev)
    } catch (thrown) {
      const error = asFailure(thrown)
      if (done) error.progress = `${number(done)} of ${count(steps.length, 'file')} were restored.`
      throw error
    }
    done += batch.length
  }
  return revs
}

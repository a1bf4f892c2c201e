// Reads of past versions of files. A list of changes needs many, so they are queued:
// a browser has only six connections to a node.

import * as api from './api.js'
import { parent } from './format.js'
import { asFailure, must } from './narrow.js'

/** @import { Change, Entry } from '../types/api.js' */

const parallel = 4
const manyFiles = 200 // of a directory; reading all its files is then faster
/** @type {((value: void) => void)[]} */
const waiting = []
let running = 0

// version returns the file at a rev, or null if it was missing or a directory. Rev 0 is the
// current rev.
/** @param {string} path @param {number} rev @returns {Promise<Entry | null>} */
export async function version(path, rev) {
  if (running < parallel) running++
  else await new Promise((start) => waiting.push(start))
  try {
    return await api.find(path, rev)
  } catch (error) {
    if (asFailure(error).code === 'ISDIR') return null
    throw error
  } finally {
    const next = waiting.shift()
    if (next) next()
    else running--
  }
}

// sidesOf returns the values of a file before and after a change, and its previous version.
/** @param {Change} change */
export async function sidesOf({ path, rev, del }, read = version) {
  const [before, after] = await Promise.all([rev > 1 ? read(path, rev - 1) : null, del ? null : read(path, rev)])
  return { before: before?.bytes, after: after?.bytes, previous: before }
}

// readerOf returns a function like version for the given paths. It lists the directories
// that have many of them.
/** @param {string[]} paths @returns {typeof version} */
export function readerOf(paths) {
  /** @type {Map<string, number>} */
  const counts = new Map()
  for (const dir of paths.map(parent)) counts.set(dir, (counts.get(dir) ?? 0) + 1)
  /** @type {Map<string, ReturnType<typeof filesIn>>} */
  const lists = new Map()
  return async (path, rev) => {
    const dir = parent(path)
    if (dir === '/' || must(counts.get(dir)) < manyFiles) return version(path, rev)
    if (!lists.has(rev + dir)) lists.set(rev + dir, filesIn(dir, rev))
    const files = await lists.get(rev + dir)
    return files ? (files.get(path) ?? null) : version(path, rev)
  }
}

// filesIn returns the files of dir by path, or null if one of them doesn't go back to the rev at.
/** @param {string} dir @param {number} at */
async function filesIn(dir, at) {
  /** @type {Map<string, Entry>} */
  const files = new Map()
  try {
    for await (const page of api.list({ glob: `${dir}/*`, at, values: true })) {
      for (const file of page.files) files.set(file.path, file)
    }
  } catch (error) {
    if (asFailure(error).code === 'TOO_LATE') return null
    throw error
  }
  return files
}

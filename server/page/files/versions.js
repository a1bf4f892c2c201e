// Reads of past versions of files. A list of changes needs many, so they are queued:
// a browser has only six connections to a node.

import * as api from './api.js'

const parallel = 4
const waiting = []
let running = 0

// version returns the file at a rev, or null if it was missing. Rev 0 is the current rev.
export async function version(path, rev) {
  if (running < parallel) running++
  else await new Promise((start) => waiting.push(start))
  try {
    return await api.find(path, rev)
  } finally {
    if (waiting.length) waiting.shift()()
    else running--
  }
}

// sidesOf returns the values of a file before and after a change, and its previous version.
export async function sidesOf({ path, rev, del }) {
  const [before, after] = await Promise.all([rev > 1 ? version(path, rev - 1) : null, del ? null : version(path, rev)])
  return { before: before?.bytes, after: after?.bytes, previous: before }
}

// A path that someone types can miss the file of an etcd key by its encoding. The page then
// points to the key.

import * as api from './api.js'
import { h } from './dom.js'
import { inEtcd, keyOf, meantPaths } from './etcd.js'
import { below } from './format.js'
import { pathName } from './paths.js'
import { link, place } from './place.js'

/** @import { Entry, Failure } from '../types/api.js' */

/** @typedef {{ path: string, dir: boolean }} NearKey */

// nearKey returns {path, dir} for the key or prefix that a path has probably missed, or null.
// file or error is the result of reading that path, unless nothing is there.
/** @param {{ path: string, file?: Entry, error?: Failure }} result @param {number} at */
export async function nearKey({ path, file, error }, at) {
  if ((file || error) && (keyOf(path) || !inEtcd(path))) return null
  const others = meantPaths(path).filter((other) => other !== path && below(api.root(), other))
  const candidates = others.flatMap((other) => [
    { path: other, dir: false },
    { path: other.slice(0, -1), dir: true },
  ])
  const found = await Promise.all(candidates.map((c) => api.anyFile(c.dir ? `${c.path}/**` : c.path, at)))
  if (found.includes(true)) return candidates[found.indexOf(true)]
  return inEtcd(path) && !keyOf(path) ? (candidates[0] ?? null) : null
}

// nearKeyNote shows a result of nearKey for a path.
/** @param {string} path @param {NearKey} near */
export const nearKeyNote = (path, near) =>
  h(
    'p.note.past.near',
    null,
    inEtcd(path) && !keyOf(path) && 'Programs written for etcd don’t see a file at this path. ',
    near.dir ? 'Do you mean the keys in ' : 'Do you mean the key ',
    h('a', { href: link({ path: near.path, tab: near.dir ? '' : place.tab }) }, pathName(near.path, near.dir)),
    '?',
  )

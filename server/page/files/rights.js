// What the user may write. The page uses it only to omit buttons that the node would refuse.

import { below } from './format.js'
import { matcher } from './glob.js'

/** @param {string} glob */
const rightOf = (glob) => ({ matches: matcher(glob), stem: glob.split(/[*?]/, 1)[0] })

let rights = [rightOf('/**')] // until the node has told

/** @param {string[]} globs */
export function setWritable(globs) {
  rights = globs.map(rightOf)
}

/**
 * mayWrite reports whether the user may write a file or, with dir, some files below a directory.
 * @param {string} path
 * @param {boolean} [dir]
 */
export const mayWrite = (path, dir) =>
  rights.some(({ matches, stem }) => (dir ? below(path, stem) || `${path}/`.startsWith(stem) : matches(path)))

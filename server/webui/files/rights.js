// What the user may write. The page uses it only to omit controls that the node would refuse.
// It leaves the cluster's own files to the command line, because no glob says who may write those.

import { globsBelow, matcher } from './glob.js'
import { ofCluster } from './livestate.js'

/** @type {{ glob: string, matches: (path: string) => boolean }[]} */
let rights = [] // none until the node has responded

/** @param {string[]} globs */
export function setWritable(globs) {
  rights = globs.map((glob) => ({ glob, matches: matcher(glob) }))
}

/**
 * mayWrite reports whether the user may write a file or, with dir, some files below a directory.
 * @param {string} path
 * @param {boolean} [dir]
 */
export const mayWrite = (path, dir) =>
  !ofCluster(path) && rights.some(({ glob, matches }) => (dir ? globsBelow(path, glob).length > 0 : matches(path)))

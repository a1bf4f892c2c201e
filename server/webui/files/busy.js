// Files that have changed while a dialog was open. A program may write one so often that no list is
// ever current, so the user can leave it out.

import { Offer } from './dialogs.js'
import { number } from './format.js'
import { pathText } from './paths.js'

const named = 3 // files in a text
const mostLeftOut = 20 // their paths must fit into an address

// differing returns the paths that only one of the lists has, or that have another version there.
/** @template {{ path: string }} T @param {T[]} a @param {T[]} b @param {(file: T) => unknown} versionOf */
export function differing(a, b, versionOf) {
  const [before, after] = [a, b].map((files) => new Map(files.map((file) => [file.path, versionOf(file)])))
  return [...new Set([...after.keys(), ...before.keys()])].filter((path) => before.get(path) !== after.get(path))
}

/** @param {string[]} paths */
export function someOf(paths) {
  const names = paths.slice(0, named).map((path) => pathText(path))
  return names.join(', ') + (paths.length > named ? ` and ${number(paths.length - named)} more` : '')
}

// busyError names the paths that have changed. If others remain among files, it offers leaveOut.
/** @param {string[]} paths @param {{ path: string }[]} files @param {() => void} leaveOut */
export function busyError(paths, files, leaveOut, outcome = '') {
  const text = `${outcome}Someone has just changed ${someOf(paths) || 'one of the files'}. Check the list again.`
  const helps = paths.length > 0 && paths.length <= mostLeftOut && files.some(({ path }) => !paths.includes(path))
  return helps ? new Offer(text, `Leave ${paths.length > 1 ? 'them' : 'it'} out`, leaveOut) : new Error(text)
}

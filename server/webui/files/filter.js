// The filter of the list of changes. It is a part of the address.

import { h, icon, late } from './dom.js'
import { spoken } from './etcd.js'
import { who } from './format.js'
import { isGlob, matcher } from './glob.js'
import { go, place } from './place.js'

/** @import { Grouped } from './grouping.js' */

/** @type {['file' | 'by' | 'why', string][]} */
const fields = [
  ['file', 'Path'],
  ['by', 'Author'],
  ['why', 'Reason'],
]

export const isFiltered = () => fields.some(([key]) => place[key].trim())

// filtered yields the changes that match all fields, in any case. Matching files come first in them.
/** @param {Iterable<Grouped>} changes @returns {Generator<Grouped, undefined>} */
export function* filtered(changes) {
  const [file, by, why] = fields.map(([key]) => place[key].trim().toLowerCase())
  const fits = isGlob(file) ? matcher(file.startsWith('/') ? file : `/**${file}`) : contains(file)
  /** @param {{ path: string }} change */
  const matches = ({ path }) => fits(spoken(path).toLowerCase())
  for (const change of changes) {
    const verbs = change.isRedo ? ['undo', 'redo', 'redid'] : ['undo', 'undid'] // as in the history, and on the card
    const marks = change.undo ? verbs.map((verb) => `${verb} rev ${change.undo?.revs}`) : []
    const reason = [...marks, change.reason].join(' ').toLowerCase()
    if (!who(change.author).toLowerCase().includes(by) || !reason.includes(why)) continue
    if (!file) yield change
    else if (change.changes.some(matches))
      yield { ...change, changes: [...change.changes.filter(matches), ...change.changes.filter((c) => !matches(c))] }
  }
}

/** @param {string} part @returns {(text: string) => boolean} */
const contains = (part) => (text) => text.includes(part)

// filterForm returns the fields, and a function that fills them from the address.
export function filterForm() {
  const apply = late(150, () => {
    if (element.isConnected) go(Object.fromEntries(inputs.map(({ name, value }) => [name, value])), { replace: true })
  })
  const inputs = fields.map(([name, label]) =>
    h('input', { type: 'search', name, placeholder: label, 'aria-label': label, autocapitalize: 'off' }),
  )
  /** @type {HTMLElement} */
  const element = h('div.filter', { role: 'search', 'aria-label': 'Filter', oninput: apply }, icon('search'), inputs)
  const show = () => fields.forEach(([key], i) => inputs[i].value !== place[key] && (inputs[i].value = place[key]))
  return { element, show }
}

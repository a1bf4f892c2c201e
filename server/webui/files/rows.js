// The filter and the pages of a view of programs. They are in the address, and the node applies them.

import { h, icon, late } from './dom.js'
import { number } from './format.js'
import { go, link, place } from './place.js'

/** @import { Part } from '../types/views.js' */

const few = 8 // rows that need no filter

// Only one view is visible at a time, so they all share the field.
let applied = '' // the filter in the address when the field last agreed with it
const apply = late(150, (/** @type {string} */ address) => {
  if (address !== link({})) return // the user has left
  applied = input.value.trim()
  go({ filter: applied, page: 0 }, { replace: true })
})
const input = h('input', {
  type: 'search',
  placeholder: 'Filter',
  'aria-label': 'Filter',
  spellcheck: 'false',
  autocapitalize: 'off',
  oninput: () => apply(link({})),
})
const field = h('div.filter.single', { role: 'search' }, icon('search'), input)

// rowControls returns the filter and the links to other pages, as far as the parts need them.
/** @param {Part<unknown>[]} parts */
export function rowControls(parts) {
  if (place.filter !== applied) {
    applied = place.filter
    input.value = applied
  }
  const isNeeded = place.filter || document.activeElement === input || parts.some((part) => part.total > few)
  return isNeeded && [field, pager(parts)]
}

// pager counts the matches of all parts, and turns the pages of the longest.
/** @param {Part<unknown>[]} parts */
function pager(parts) {
  const longest = parts.toSorted((a, b) => b.matched - a.matched).at(0)
  if (!longest) return null
  const { rows, skipped, number: page } = longest
  const total = parts.reduce((sum, part) => sum + part.total, 0)
  const matched = parts.reduce((sum, part) => sum + part.matched, 0)
  const end = skipped + rows.length
  const hasPages = rows.length < longest.matched
  const texts = [
    place.filter && `${number(matched)} of ${number(total)} ${matched === 1 ? 'matches' : 'match'}`,
    hasPages && `Rows ${number(skipped + 1)} to ${number(end)} of ${number(longest.matched)}`,
  ].filter(Boolean)
  /** @param {string} label @param {boolean} enabled @param {number} to */
  const button = (label, enabled, to) =>
    h('button.small', { disabled: !enabled, onclick: () => go({ page: to }) }, label)
  const buttons = hasPages && [button('Previous', page > 0, page - 1), button('Next', end < longest.matched, page + 1)]
  return texts.length > 0 && h('div.pager', null, h('p.dim.number', { role: 'status' }, texts.join('. ')), buttons)
}

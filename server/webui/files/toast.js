// A toast confirms an action of the user, and may offer to undo it.

import { fill, h, icon, query } from './dom.js'
import { on } from './feed.js'
import { must } from './narrow.js'

/** @import { Child } from '../types/elements.js' */

const lifetime = 12000 // milliseconds
const element = () => must(query('.toast'))
let timer = 0

export const closeToast = () => fill(element())

// closeLater keeps the toast while the user points at it.
function closeLater() {
  clearTimeout(timer)
  timer = setTimeout(() => (element().matches(':hover, :focus-within') ? closeLater() : closeToast()), lifetime)
}

// A toast about a failed write stays until it is closed or replaced, since the user may be away.
/** @param {Child} text @param {() => Promise<void>} [undo] */
export function toast(text, undo, failed = false, label = 'Undo') {
  const run = () => {
    closeToast()
    undo?.().catch((error) => toast(`${label}: ${error.message}`, undefined, true))
  }
  fill(
    element(),
    h('span', null, text),
    undo && h('button.undo', { title: `${label} (u)`, onclick: run }, label),
    h('button.square', { 'aria-label': 'Close', onclick: closeToast }, icon('close')),
  )
  if (failed) clearTimeout(timer)
  else closeLater()
}

on('store', closeToast) // the rev to undo has another meaning now

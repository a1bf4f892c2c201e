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

/** @param {Child} text @param {() => Promise<void>} [undo] */
export function toast(text, undo) {
  const run = () => {
    closeToast()
    undo?.().catch((error) => toast(`The undo failed. ${error.message}`))
  }
  fill(
    element(),
    h('span', null, text),
    undo && h('button.undo', { title: 'Undo (u)', onclick: run }, 'Undo'),
    h('button.square', { 'aria-label': 'Close', onclick: closeToast }, icon('close')),
  )
  closeLater()
}

export const undoLast = () => query('.undo', element())?.click()

on('store', closeToast) // the rev to undo has another meaning now

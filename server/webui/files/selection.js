// The changes that the user has selected, to undo them together.

import { h } from './dom.js'
import { count } from './format.js'
import { closeToast } from './toast.js'
import { askUndoAll } from './undo.js'

export class Selection {
  /** @param {() => void} redraw */
  constructor(redraw) {
    this.redraw = redraw
    /** @type {Set<number>} */
    this.revs = new Set()
  }

  clear() {
    this.revs.clear()
    this.redraw()
  }

  /** @param {number} rev */
  checkbox(rev) {
    const onchange = () => {
      closeToast() // it could cover the bar
      if (!this.revs.delete(rev)) this.revs.add(rev)
      this.redraw()
    }
    return h('input', { type: 'checkbox', checked: this.revs.has(rev), 'aria-label': `Select rev ${rev}`, onchange })
  }

  bar() {
    const { size } = this.revs
    return (
      size > 0 &&
      h(
        'div.selected',
        null,
        h('span', { role: 'status' }, `${count(size, 'change')} selected`),
        h('button.quiet', { onclick: () => this.clear() }, 'Clear'),
        h(
          'button.main',
          { onclick: () => askUndoAll([...this.revs], () => this.clear()) },
          size > 1 ? 'Undo together' : 'Undo',
        ),
      )
    )
  }
}

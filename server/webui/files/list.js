// List displays rows of equal height. Only the visible rows have elements, so
// 100,000 rows cost as much as forty.

import { closest, soon } from './dom.js'

const spare = 6 // additional rows above and below

// Browsers limit the height of an element to about 16 million pixels. In longer
// lists, the scroll position is scaled.
const tallest = 15e6

export class List {
  // box is the scrolling element. size() returns the number of rows. key(i)
  // identifies row i. draw(i, element) fills the element of row i, which is either
  // its previous element or the element of another row.
  /**
   * @param {HTMLElement} box
   * @param {{ size: () => number, key: (i: number) => string | number, make: () => HTMLElement, draw: (i: number,
   *   row: HTMLElement) => void }} rows
   */
  constructor(box, { size, key, draw, make }) {
    this.box = box
    this.size = size
    this.key = key
    this.make = make
    this.drawRow = draw
    /** @type {Map<string | number, HTMLElement | undefined>} */
    this.rows = new Map()
    this.space = document.createElement('div')
    this.space.className = 'space'
    this.space.setAttribute('role', 'presentation')
    box.append(this.space)
    this.changed = soon(() => this.draw()) // call this when the rows have changed
    box.addEventListener('scroll', this.changed, { passive: true })
    new ResizeObserver(this.changed).observe(box)
  }

  // height returns the height of a row from the style sheet. Rows are higher on
  // touch screens.
  height() {
    return parseFloat(getComputedStyle(this.box).getPropertyValue('--row')) || 28
  }

  draw() {
    const height = this.height()
    const count = this.size()
    const total = count * height
    const shown = Math.min(total, tallest)
    this.space.style.height = `${shown}px`
    const view = this.box.clientHeight
    if (!view) return
    const top = this.box.scrollTop
    const ratio = shown > view ? (total - view) / (shown - view) : 1
    const offset = Math.max(0, Math.min(top * ratio, total - view))
    const from = Math.max(0, Math.floor(offset / height) - spare)
    const to = Math.min(count, Math.ceil((offset + view) / height) + spare)
    this.place(from, to, (i) => top + i * height - offset)
  }

  /** @param {number} from @param {number} to @param {(i: number) => number} topOf */
  place(from, to, topOf) {
    const before = this.rows
    this.rows = new Map()
    for (let i = from; i < to; i++) this.rows.set(this.key(i), before.get(this.key(i)))
    for (const key of this.rows.keys()) before.delete(key)
    const free = [...before.values()] // elements of rows that are no longer visible
    for (let i = from; i < to; i++) {
      const key = this.key(i)
      let row = this.rows.get(key) ?? free.pop()
      if (!row) {
        row = this.make()
        this.space.append(row)
      }
      row.dataset.row = String(i)
      row.style.transform = `translateY(${topOf(i)}px)`
      this.drawRow(i, row)
      this.rows.set(key, row)
    }
    for (const row of free) row?.remove()
  }

  // reveal scrolls to row i, but no further than necessary.
  /** @param {number} i */
  reveal(i) {
    this.draw() // the number of rows may have increased
    const height = this.height()
    const view = this.box.clientHeight
    const total = this.size() * height
    const shown = Math.min(total, tallest)
    const ratio = shown > view ? (total - view) / (shown - view) : 1
    const offset = this.box.scrollTop * ratio
    if (i * height < offset) this.box.scrollTop = (i * height) / ratio
    else if ((i + 1) * height > offset + view) this.box.scrollTop = ((i + 1) * height - view) / ratio
    this.draw()
  }

  // rowOf returns the index of the row in which an event happened, or -1. The rows
  // may have changed since they were drawn.
  /** @param {Event} event */
  rowOf(event) {
    const element = closest(event, '[data-row]')
    const key = [...this.rows].find(([, row]) => row === element)?.[0]
    for (let i = 0; element && i < this.size(); i++) if (this.key(i) === key) return i
    return -1
  }

  // page returns the number of rows that fit into the box.
  page() {
    return Math.max(1, Math.floor(this.box.clientHeight / this.height()) - 1)
  }
}

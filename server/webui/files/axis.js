// The drawing of the time bar: how many changes people made when, and clock times.

import { h } from './dom.js'
import { date, minute } from './format.js'

/** @import { Txn } from '../types/api.js' */

const minutes = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 10080, 43200, 129600, 525600] // between ticks
const pixels = { bar: 7, tick: 72 }
const shortest = 120000 // milliseconds that the axis covers at least

export class Axis {
  // The axis reaches from a little before the first transaction to the time end. It is
  // proportional to time, so writes of programs take no room.
  /** @param {Txn[]} txns @param {number} end @param {number} width */
  constructor(txns, end, width) {
    const length = Math.max(txns.length ? (end - Date.parse(txns[0].time)) * 1.03 : 0, shortest)
    this.start = end - length
    this.end = end
    this.length = length
    this.width = width
    /** @type {Txn[][]} */
    this.buckets = Array.from({ length: Math.max(1, Math.floor(width / pixels.bar)) }, () => [])
    for (const txn of txns) this.buckets[this.index(this.share(Date.parse(txn.time)))].push(txn)
  }

  // share converts a time to a position from 0 to 1, and time converts it back.
  /** @param {number} time */
  share(time) {
    return Math.max(0, Math.min(1, (time - this.start) / this.length))
  }

  /** @param {number} share */
  time(share) {
    return Math.round(this.start + share * this.length)
  }

  /** @param {number} share */
  index(share) {
    return Math.max(0, Math.min(Math.floor(share * this.buckets.length), this.buckets.length - 1))
  }

  // near returns the transactions of the bar at a position, or of a bar next to it.
  /** @param {number} share */
  near(share) {
    const i = this.index(share)
    return [i, i - 1, i + 1].map((j) => this.buckets[j]).find((txns) => txns?.length) ?? []
  }

  // bars returns the bars. Those with a transaction for which marked is true stand out.
  /** @param {(txn: Txn) => boolean} marked */
  bars(marked) {
    const most = Math.max(4, ...this.buckets.map((txns) => txns.length))
    const n = this.buckets.length
    return this.buckets.map(
      (txns, i) =>
        txns.length > 0 &&
        h(`i.bar${txns.some(marked) ? '.marked' : ''}`, {
          style: `left:${((i + 0.5) / n) * 100}%;height:${Math.max(30, Math.sqrt(txns.length / most) * 100)}%`,
        }),
    )
  }

  ticks() {
    const step = minutes.find((m) => ((m * 60000) / this.length) * this.width >= pixels.tick)
    const ticks = []
    const t = new Date(this.start)
    for (t.setHours(0, 0, 0, 0); step && t.getTime() < this.end; t.setMinutes(t.getMinutes() + step)) {
      const x = this.share(t.getTime()) * this.width
      const label = t.getHours() || t.getMinutes() ? minute(t) : date(t).slice(5)
      if (x > 16 && x < this.width - 48)
        ticks.push(h('span.tick', { style: `left:${this.share(t.getTime()) * 100}%` }, label))
    }
    return [ticks, h('span.tick.end', null, 'now')]
  }
}

// A report has the data of a view of programs. The node makes it with the code of the command line
// (client/inspect), so the page has no rules for locks, jobs or Redis groups.

import * as api from './api.js'
import { visible } from './feed.js'
import { asFailure } from './narrow.js'
import { place } from './place.js'

/** @import { Failure } from '../types/api.js' */
/** @import { Data } from '../types/views.js' */

const pause = 600 // milliseconds between a response and the next request
const staleFrom = 5000 // milliseconds

export class Report {
  /** @param {string} name */
  constructor(name) {
    this.name = name
    /** @type {Data} */
    this.data = {}
    /** @type {Failure | null} */
    this.error = null
    this.ready = false
    this.age = 0 // milliseconds for which the node has not been up to date, if that is long
    /** @type {object | null} */
    this.run = null // identifies the loop that reads
  }

  // open reads the report until it is closed or opened again, but not while the tab is hidden.
  /** @param {() => void} changed @param {string} [path] the subject of the view */
  async open(changed, path) {
    const run = (this.run = {})
    for (let shown = ''; this.run === run;) {
      const { at: rev, filter, page } = place
      const result = await api.view({ name: this.name, path, rev, filter, page }).then(
        ({ view, age_ms: age }) => ({ data: view, error: null, age: age > staleFrom && !place.at ? age : 0 }),
        (error) => ({ data: {}, error: asFailure(error), age: 0 }),
      )
      if (this.run !== run) return
      Object.assign(this, result, { ready: true })
      const state = JSON.stringify([result.data, result.error?.message, Math.round(result.age / 1000)])
      if (state !== shown) changed()
      shown = state
      if (place.at && !result.error) return
      await new Promise((done) => setTimeout(done, result.error ? api.glance : pause))
      if (document.hidden) await visible()
    }
  }

  close() {
    this.run = null
    this.ready = false
    this.data = {}
  }
}

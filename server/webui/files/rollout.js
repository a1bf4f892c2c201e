// The instances of 'doozer exec' that get the files of a directory, above that directory and its files.

import { aboutSilence, problemView, programProblem, progressText } from './attention.js'
import { h, name, patch, prose } from './dom.js'
import { on } from './feed.js'
import { onPlace, place } from './place.js'
import { Report } from './report.js'
import { asksForSame, notes } from './view.js'

/** @import { Runner } from '../types/views.js' */

/** @type {Record<string, string>} */
const moods = { current: '.good', waiting: '', starting: '.past', failed: '.bad', silent: '.bad' }

export class Rollout {
  constructor() {
    this.element = h('div.rollout')
    this.report = new Report('rollout')
    this.path = ''
    this.unfolded = false // the user has asked for the list
    on('rights', () => this.draw())
    onPlace((before) => this.path === place.path && !asksForSame(before) && this.read())
  }

  // follow shows the instances for a path, or none if path is empty.
  /** @param {string} path */
  follow(path) {
    if (path === this.path) return
    this.path = path
    this.unfolded = false
    this.report.close()
    this.draw()
    if (path) this.read()
  }

  read() {
    this.report.open(() => this.draw(), this.path)
  }

  draw() {
    const { rollout, problems, current = 0 } = this.report.data
    if (!rollout?.total) return void patch(this.element, rollout?.denied && unseenNote())
    const complete = current === rollout.total
    const listed = this.unfolded || !complete || Boolean(place.filter || place.page)
    const toggle = () => {
      this.unfolded = !this.unfolded
      this.draw()
    }
    const summary = progressText(current, rollout.total)
    patch(
      this.element,
      problems?.rows.map((finding) => problemView(programProblem(finding))),
      h(
        'p.progress',
        null,
        h(`span.tag${complete ? '.good' : '.past'}`, { role: 'status' }, summary),
        complete &&
          h('button.link', { onclick: toggle, 'aria-expanded': String(listed) }, listed ? 'Hide' : 'Show which'),
      ),
      notes(this.report, listed ? rollout : { ...rollout, total: 0 }),
      listed && h('ul.runners', null, rollout.rows.map(row)),
      rollout.rows.some(({ state }) => state === 'silent') && h('p.dim.progress', null, aboutSilence),
    )
  }
}

const unseenNote = () =>
  h(
    'p.dim.unchecked',
    null,
    'This token can’t see whether programs under doozer exec run this. That needs the right to read /session/*.',
  )

/** @param {Runner} runner */
const row = ({ program, host, pid, state }) =>
  h(
    'li',
    null,
    h(`span.tag${moods[state]}`, null, state),
    name(host || 'unknown host'),
    h('span.dim', null, prose(program), pid && `, pid ${pid}`),
  )

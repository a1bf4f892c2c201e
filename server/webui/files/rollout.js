// The instances of 'doozer exec' that get the files of a directory, above that directory and its files.

import { problemView, programProblem } from './attention.js'
import { h, name, patch, prose } from './dom.js'
import { on } from './feed.js'
import { count, number } from './format.js'
import { Report } from './report.js'
import { notes } from './view.js'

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
  }

  // follow shows the instances for a path, or none if path is empty.
  /** @param {string} path */
  follow(path) {
    if (path === this.path) return
    this.path = path
    this.unfolded = false
    this.report.close()
    this.draw()
    if (path) this.report.open(() => this.draw(), path)
  }

  draw() {
    const { rollout, problems, current = 0 } = this.report.data
    if (!rollout?.total) return void patch(this.element)
    const complete = current === rollout.total
    const listed = this.unfolded || !complete
    const toggle = () => {
      this.unfolded = !this.unfolded
      this.draw()
    }
    const summary = `${number(current)} of ${count(rollout.total, 'instance')} ${current === 1 ? 'runs' : 'run'} this`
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
      listed && h('ul.runners', null, rollout.rows.map(row)),
      notes(this.report, rollout),
    )
  }
}

/** @param {Runner} runner */
const row = ({ program, host, pid, state }) =>
  h(
    'li',
    null,
    h(`span.tag${moods[state]}`, null, state),
    name(host || 'unknown host'),
    h('span.dim', null, prose(program), pid && `, pid ${pid}`),
  )

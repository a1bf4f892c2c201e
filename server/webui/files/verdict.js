// The overview's verdict. It claims only what the page has checked, and names what it has not.

import * as api from './api.js'
import { feed } from './feed.js'
import { count } from './format.js'
import { membersOf } from './members.js'
import { must } from './narrow.js'

/** @import { Collection } from './collection.js' */

/** @typedef {Pick<Collection, 'ready' | 'cut' | 'error'>} Source */

/**
 * verdictOf sums up the problems that were found in the node's status and in some collections.
 * @param {{severe?: boolean}[]} problems
 * @param {Source[]} sources
 * @returns {{mood: string, sign: string, title: string, note: string}}
 */
export function verdictOf(problems, sources) {
  const answered = feed.status || feed.statusError
  const ready = answered && sources.every((files) => files.ready)
  const failure = ready ? failureOf(sources) : ''
  const hidden = ready ? hiddenPart(sources) : ''
  const others = (feed.status?.members.length ?? 0) > 1 ? 'For the warnings of the other nodes, run doozer status.' : ''
  const note = failure || hidden || others
  if (problems.length) {
    const mood = problems.some((p) => p.severe) ? 'bad' : 'past'
    const title = `${count(problems.length, 'thing needs', 'things need')} attention`
    return { mood, sign: 'alert', title, note }
  }
  if (!ready || feed.state === 'connecting') return { mood: '', sign: 'clock', title: 'Checking …', note: '' }
  if (failure) return { mood: 'past', sign: 'alert', title: 'Some checks failed', note }
  return { mood: hidden ? '' : 'good', sign: 'check', title: note ? 'No problems found' : 'All is well', note }
}

/**
 * failureOf describes why the page's data is outdated or incomplete, or returns ''.
 * @param {Source[]} sources
 */
function failureOf(sources) {
  const failed = sources.find((files) => files.error && files.error.code !== 'DENIED')
  if (failed?.error) return failed.error.message
  if (feed.state === 'lost') return 'This page receives no changes, so it may be outdated.'
  if (sources.some((files) => files.cut)) return 'There are too many files to check them all.'
  const lagUnknown = !feed.statusError && membersOf(must(feed.status)).some((m) => m.behind === null && !m.down)
  return lagUnknown ? 'The lag of some nodes is unknown.' : ''
}

/**
 * hiddenPart describes what the user's rights keep from the page, or returns ''. Lists silently
 * omit the exceptions of a rule, but the status has a hash only for those who may read all files.
 * @param {Source[]} sources
 */
function hiddenPart(sources) {
  const errors = [feed.statusError, ...sources.map((files) => files.error)]
  const denied = errors.some((error) => error?.code === 'DENIED')
  const narrow = denied || feed.status?.hash === '' || api.ownDirs()[0] !== '/'
  return narrow ? 'This token may not read everything, so some checks were skipped.' : ''
}

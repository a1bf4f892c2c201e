// The results of the search that are not files: views, times, actions and deleted files.

import * as api from './api.js'
import { bytesOf } from './bytes.js'
import { askPath, askToken, showKeys } from './dialogs.js'
import { query } from './dom.js'
import { keyOf, spoken } from './etcd.js'
import { clock } from './format.js'
import { people } from './journal.js'
import { pathName } from './paths.js'
import { go, place, titles } from './place.js'
import { travel } from './time.js'
import { askUndo } from './undo.js'
import { parseWhen } from './when.js'

/** @import { Child } from '../types/elements.js' */

/** @typedef {{ icon: string, label: Child, topics?: string, deleted?: boolean, run: () => void }} Command */

const mostDeleted = 3

// topics has other words for each view.
/** @type {Record<string, string>} */
const topics = {
  overview: 'home health status',
  changes: 'history log',
  nodes: 'cluster members leader metrics',
  locks: 'elections',
  services: 'registry queues flags cron jobs',
  redis: 'failover',
  rings: 'hashing',
}

// commandsFor returns a command for each result of a search.
/** @param {string} text @returns {Command[]} */
export function commandsFor(text) {
  if (!text) return []
  const words = text.toLowerCase().split(/\s+/)
  /** @param {Command} command */
  const matches = (command) =>
    words.every((word) =>
      `${command.label} ${command.topics ?? ''}`
        .toLowerCase()
        .split(' ')
        .some((own) => own.startsWith(word)),
    )
  const views = Object.entries(titles).map(([view, label]) => ({
    icon: view,
    label,
    topics: topics[view],
    run: () => go({ view }),
  }))
  return [...times(text), ...[...views, ...actions()].filter(matches), ...deleted(text.toLowerCase())]
}

/** @param {string} text */
function times(text) {
  const when = parseWhen(text)
  if (!when) return []
  return [
    when.rev && { icon: 'changes', label: `Show the change with rev ${when.rev}`, run: () => go({ rev: when.rev }) },
    {
      icon: 'clock',
      label: `Go back to ${when.rev !== undefined ? `rev ${when.rev}` : clock(when.time)}`,
      run: () => travel(when),
    },
  ].filter((command) => !!command)
}

function actions() {
  const last = people.txns.at(-1)
  /** @param {string} selector @param {string} label */
  const button = (selector, label) => {
    const element = query(`.pane .buttons ${selector}`)
    return element && { icon: 'file', label, run: () => element.click() }
  }
  return [
    { icon: 'plus', label: 'New file', topics: 'create add', run: askPath },
    button('.edit', 'Edit this file'),
    button('.export', 'Export this directory'),
    button('.danger:not(.whole)', 'Delete this file'),
    button('.danger.whole', 'Delete this directory'),
    button('.restore', 'Restore what is shown'),
    last && !place.at && { icon: 'undo', label: 'Undo the last change', topics: 'revert', run: () => askUndo(last) },
    place.at && { icon: 'clock', label: 'Back to now', run: () => go({ at: 0 }) },
    api.hasToken() && { icon: 'locks', label: 'Use another token', run: askToken },
    { icon: 'keys', label: 'Keyboard shortcuts', topics: 'keys help', run: showKeys },
  ].filter((command) => !!command)
}

// deleted finds deleted files whose path contains text. If the text is in the name of
// a directory, the result is that directory, except for etcd keys.
/** @param {string} text */
function deleted(text) {
  /** @type {Set<string>} */
  const seen = new Set()
  /** @type {Map<string, boolean>} */
  const found = new Map()
  for (
    let i = people.txns.length - 1;
    i >= 0 && found.size < mostDeleted && bytesOf(text).length > 2 && !place.at;
    i--
  ) {
    for (const { path, del } of people.txns[i].changes) {
      const start = spoken(path).toLowerCase().lastIndexOf(text)
      if (start < 0 || seen.has(path)) continue
      seen.add(path)
      const end = keyOf(path) ? -1 : path.indexOf('/', start + text.length - 1)
      if (del) found.set(end > 0 ? path.slice(0, end) : path, end > 0)
    }
  }
  return [...found].slice(0, mostDeleted).map(([path, dir]) => ({
    icon: 'undo',
    deleted: true,
    label: [dir ? 'Deleted in ' : 'Deleted: ', pathName(path, dir)],
    run: () => go({ path }),
  }))
}

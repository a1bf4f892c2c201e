// The restore of a directory, for a user who has not gone back in time. It asks for the time first.

import { ask, field } from './dialogs.js'
import { h } from './dom.js'
import { pathName } from './paths.js'
import { askRestore } from './undo.js'
import { parseWhen, revOf } from './when.js'

/** @param {string} dir */
export function askRewind(dir) {
  ask({
    title: ['Restore ', pathName(dir, true), ' to which time?'],
    body: [
      h('p.dim', null, 'Next you see what would change.'),
      field('Time or rev', { name: 'when', required: true, placeholder: '10m, 14:05, yesterday 14:05 or rev 812' }),
    ],
    action: 'Next',
    submit: async (data) => {
      const when = parseWhen(data.when)
      if (!when) throw new Error('Type a time such as 10m, 14:05 or 2026-12-23 14:05, or a rev.')
      askRestore({ path: dir, dir: true, at: await revOf(when), time: when.time ?? 0 })
    },
  })
}

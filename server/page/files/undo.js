// Undo and restore. Each shows what it will change before it writes, and can itself be
// undone.

import * as api from './api.js'
import { ask, field, mainButton } from './dialogs.js'
import { fill, h, name, query } from './dom.js'
import { spoken } from './etcd.js'
import { clock, count, number, who } from './format.js'
import { gapText, skippedView } from './gaps.js'
import { must } from './narrow.js'
import { pathName } from './paths.js'
import { go, place } from './place.js'
import { execute, planPath, planUndo } from './restore.js'
import { secret, summarize, summaryView } from './summary.js'
import { toast } from './toast.js'

/** @import { Entry, Failure, Txn } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */
/** @import { Later, Plan, Step, Target } from './restore.js' */

const listed = 50 // files in a preview
const nothing = 'There is nothing to do: the files already have these values, or running programs need them.'
const halfWarning = 'Only some files will be restored. That may undo only half of a transaction.'

/** @param {Txn} txn */
export const askUndo = (txn) =>
  confirm({
    title: ['Undo this change by ', name(who(txn.author)), '?'],
    action: 'Undo',
    done: 'The change is undone.',
    message: `undo rev ${txn.rev}`,
    plan: () => planWhole(txn),
  })

// planWhole plans the undo of all changes of txn, which may come from the list of one directory.
// The plan has a warning if there may be more of them.
/** @param {Txn} txn */
async function planWhole(txn) {
  const changes = await api.log({ glob: api.scope(), from: txn.rev, to: txn.rev, thinned: true })
  const warning = changes.length
    ? api.root() !== '/' && 'If this change has files outside the directory that the page shows, they stay as they are.'
    : `The history has lost a part of this change. ${halfWarning}`
  return Object.assign(await planUndo(changes.length ? { changes } : txn), { warning })
}

// askRestore offers to return a file or directory to its state at the rev at.
/** @param {Target & { time: string | number }} target */
export const askRestore = ({ path, dir, at, time }) =>
  confirm({
    title: ['Restore ', pathName(path, dir), time ? ` as it was at ${clock(time)}?` : ` as it was at rev ${at}?`],
    action: 'Restore',
    done: [pathName(path, dir), ' is restored.'],
    message: `as it was at rev ${at}`,
    plan: (partial) => planPath({ path, dir, at }, partial),
  })

/** @param {Target} target */
export const askBack = ({ path, dir, at }) =>
  confirm({
    title: ['Bring back ', pathName(path, dir), '?'],
    action: 'Bring it back',
    done: [pathName(path, dir), ' is back.'],
    message: `brought back as it was at rev ${at}`,
    plan: (partial) => planPath({ path, dir, at }, partial),
  })

/** @param {Entry} file */
export function askDelete(file) {
  ask({
    title: ['Delete ', pathName(file.path), '?'],
    body: [
      h('p.dim', null, 'You can bring it back while it is in the history.'),
      field('Reason (optional)', { name: 'message', maxlength: 1000 }),
    ],
    action: 'Delete',
    kind: '.danger',
    submit: async (data) => {
      const { rev } = await api.remove(file.path, { rev: file.rev, message: data.message })
      offerUndo([pathName(file.path), ' is deleted.'], rev)
    },
  })
}

// offerUndo reports a write of the user, with a button that undoes it. The button
// asks first only if someone has changed the files again.
/** @param {Child} text @param {number} rev */
export function offerUndo(text, rev) {
  toast(text, async () => {
    const changes = await api.log({ glob: api.scope(), from: rev, to: rev })
    const txn = { ...changes[0], changes }
    const plan = await planUndo(txn)
    if (!plan.length || plan.some((step) => step.kept || step.lost)) return askUndo(txn)
    await execute(plan, `undo rev ${rev}`)
    toast('The change is undone.')
  })
}

// confirm shows a plan, and executes it if the user agrees. If files change in the
// meantime, it shows a new plan. plan(true) leaves out the files that don't go back far enough.
/**
 * @param {{ title: Child, action: string, done: Child, message: string,
 *   plan: (partial: boolean) => Promise<Plan> }} question
 */
function confirm({ title, action, done, message, plan }) {
  const body = h('div.plan', null, h('p.dim', null, 'Comparing …'))
  /** @type {Plan | undefined} */
  let steps = []
  let partial = false
  const reason = field('Reason (optional)', { name: 'reason', maxlength: 1000 })
  const dialog = ask({ title, body: [body, reason], action, submit })
  const button = mainButton(dialog)
  query('button.quiet', dialog)?.focus() // in the field, Enter would accept a plan that loses changes

  async function preview() {
    button.disabled = true
    steps = await plan(partial).catch(refuse)
    if (!steps) return
    const { skipped = [], warning = partial && halfWarning } = steps
    fill(
      body,
      warning && h('p.note.past', null, warning),
      steps.slice(0, listed).map(stepView),
      steps.length > listed && h('p.dim', null, `and ${count(steps.length - listed, 'more file')}`),
      !steps.length && h('p', null, nothing),
      skipped.slice(0, listed).map(skippedView),
      skipped.length > listed && h('p.dim', null, `and ${number(skipped.length - listed)} more are skipped`),
    )
    button.disabled = !steps.length
    const typing = reason.contains(document.activeElement)
    if (!partial && !typing && !steps.some((step) => step.lost)) button.focus()
  }

  /** @param {Failure} error @returns {undefined} */
  function refuse({ message, gaps }) {
    if (!gaps) return void fill(body, h('p.note.bad', null, message))
    const others = () => {
      partial = true
      fill(body, h('p.dim', null, 'Comparing …'))
      preview()
    }
    fill(
      body,
      h('p.note.bad', null, gaps.length ? gapText(gaps) : message),
      h('p.dim.offer', null, 'You can restore the other files. That may undo only half of a transaction.'),
      h('p', null, h('button', { type: 'button', onclick: others }, 'Show the other files')),
    )
  }

  /** @param {Record<string, string>} data */
  async function submit(data) {
    const what = partial ? `partly ${message}` : message
    const revs = await execute(must(steps), data.reason ? `${what}: ${data.reason}` : what).catch(async (error) => {
      await preview()
      const why =
        error.code === 'REV_MISMATCH'
          ? 'Someone has just changed one of the files. Check the list again.'
          : error.message
      throw new Error([error.progress, why].filter(Boolean).join(' '))
    })
    if (place.at) go({ at: 0 })
    const text = partial ? 'The other files are restored.' : done
    if (revs.length === 1) offerUndo(text, revs[0])
    else toast(text)
  }
  preview()
}

/** @param {Step} step */
function stepView({ path, now, bytes, kept, lost }) {
  /** @param {Later} file */
  const later = (file) =>
    file.del
      ? 'This file was deleted later.'
      : [name(who(file.author)), ` changed this file again at ${clock(file.time)}.`]
  return h(
    'div.step',
    null,
    h(
      'p',
      null,
      h('span.path', null, pathName(path)),
      ' ',
      !bytes && h('span.tag.bad', null, 'will be deleted'),
      !now && h('span.tag.good', null, 'comes back'),
    ),
    now && bytes && summaryView(secret.test(spoken(path)) ? 'value hidden' : summarize(now, bytes), 8),
    kept && h('p.dim', null, later(kept), ' That change stays.'),
    lost && h('p.note.past', null, later(lost), ' That will be undone too.'),
  )
}

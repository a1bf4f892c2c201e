// Undo and restore. Each shows what it will change before it writes, and can itself be
// undone.

import * as api from './api.js'
import { ask, field, mainButton } from './dialogs.js'
import { diffView } from './diffview.js'
import { fill, h, name, query } from './dom.js'
import { clock, who } from './format.js'
import { gapText } from './gaps.js'
import { pathName } from './paths.js'
import { go, place } from './place.js'
import { labelOf, previewOf } from './preview.js'
import { beforeDeletion, execute, planPath, planUndo } from './restore.js'
import { mayWrite } from './rights.js'
import { toast } from './toast.js'

/** @import { Change, Failure, StoredFile, Txn } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */
/** @import { Plan, Step, Target } from './restore.js' */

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

// askBack offers to bring back a file or directory, as it was before the command that has deleted it.
/** @param {string} path @param {Change & { dir: boolean }} deletion */
export function askBack(path, deletion) {
  const { dir, rev } = deletion
  confirm({
    title: ['Bring back ', pathName(path, dir), '?'],
    action: 'Bring it back',
    done: [pathName(path, dir), ' is back.'],
    message: `brought back after rev ${rev} deleted it`,
    plan: async (partial) => planPath({ path, dir, at: dir ? await beforeDeletion(path, deletion) : rev - 1 }, partial),
  })
}

// askDelete deletes a file. If someone changes it first, it shows that change and asks again.
/** @param {StoredFile} file */
export function askDelete(file) {
  const { path } = file
  const changed = h('div.plan')
  ask({
    title: ['Delete ', pathName(path), '?'],
    body: [
      h('p.dim', null, 'You can bring it back while it is in the history.'),
      changed,
      field('Reason (optional)', { name: 'message', maxlength: 1000 }),
    ],
    action: 'Delete',
    kind: '.danger',
    submit: async (data) => {
      const { rev } = await api.remove(path, { rev: file.rev, message: data.message }).catch(showChange)
      offerUndo([pathName(path), ' is deleted.'], rev)
    },
  })

  /** @param {Failure} error @returns {Promise<never>} */
  async function showChange(error) {
    if (error.code !== 'REV_MISMATCH') throw error
    const now = await api.find(path, 0)
    if (!now) throw new Error('Someone has already deleted this file.')
    fill(changed, diffView(file.bytes, now.bytes))
    file = now
    throw new Error(`Nothing was deleted, because ${who(now.author)} has just changed this file. Check it again.`)
  }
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
  /** @type {Step[]} */
  let steps = []
  let partial = false // the user has agreed to leave out gaps
  let whole = true // steps leaves out nothing
  const reason = field('Reason (optional)', { name: 'reason', maxlength: 1000 })
  const dialog = ask({ title, body: [body, reason], action, submit })
  const button = mainButton(dialog)
  const cancel = query('button.quiet', dialog)
  cancel?.focus() // in the field, Enter would accept a plan that loses changes

  async function preview() {
    button.disabled = true
    const planned = await plan(partial).catch(refuse)
    if (!planned) return
    const forbidden = planned.filter((step) => !mayWrite(step.path))
    steps = planned.filter((step) => mayWrite(step.path))
    whole = !partial && !forbidden.length
    const warning = [planned.warning, !whole && halfWarning].filter(Boolean).join(' ')
    const loses = steps.some((step) => step.lost)
    fill(body, warning && h('p.note.past', null, warning), previewOf(steps, planned.skipped ?? [], forbidden))
    body.scrollTop = 0
    button.textContent = labelOf(action, steps)
    button.classList.toggle('danger', loses)
    button.disabled = !steps.length
    const next = whole && !loses ? button : cancel
    if (!reason.contains(document.activeElement)) next?.focus()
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
    const what = whole ? message : `partly ${message}`
    const revs = await execute(steps, data.reason ? `${what}: ${data.reason}` : what).catch(async (error) => {
      await preview()
      const why =
        error.code === 'REV_MISMATCH'
          ? 'Someone has just changed one of the files. Check the list again.'
          : error.message
      throw new Error([error.progress, why].filter(Boolean).join(' '))
    })
    if (place.at) go({ at: 0 })
    const text = whole ? done : 'The other files are restored.'
    if (revs.length === 1) offerUndo(text, revs[0])
    else toast(text)
  }
  preview()
}

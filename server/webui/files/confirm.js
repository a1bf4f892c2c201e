// The dialog that shows a plan, and executes it if the user agrees. If files change in the meantime,
// it shows a new plan.

import { busyError } from './busy.js'
import { ask, field, mainButton } from './dialogs.js'
import { fill, h, query } from './dom.js'
import { word } from './format.js'
import { go, place } from './place.js'
import { isRisky, labelOf, previewOf, sentence } from './preview.js'
import { changedFiles, execute, planOf } from './restore.js'
import { command } from './view.js'

/** @import { Failure } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */
/** @import { Plan, Refusal, Request } from './restore.js' */

/**
 * A Question without a message records the plan's message. done gets the rev of the transaction.
 * @typedef {{ title: Child, action: string, message?: string, request: Request,
 *   done: (rev: number, plan: Plan) => void }} Question
 */

const half = 'That may undo only half of a transaction.'
const onlyWritable =
  'This restores all files that you may write. If the change has others, that is only half of a transaction.'

/** @param {Question} question */
export const confirm = (question) => void new Confirmation(question).preview()

class Confirmation {
  /** @param {Question} question */
  constructor(question) {
    const { title, action, request } = question
    this.question = question
    this.request = request
    /** @type {Plan} */
    this.shown = { steps: [] }
    this.body = h('div.plan', { tabindex: -1 })
    this.reason = field('Reason (optional)', { name: 'reason', maxlength: 1000 })
    this.dialog = ask({ title, body: [this.body, this.reason], action, submit: (data) => this.submit(data.reason) })
    this.button = mainButton(this.dialog)
  }

  /** @returns {Promise<Plan>} */
  plan() {
    return planOf(this.request).catch((error) => ({ steps: [], refusal: { text: error.message.replace(/\.$/, '') } }))
  }

  /** @param {Request} [option] is added to the request */
  async preview(option) {
    Object.assign(this.request, option)
    query('button.quiet', this.dialog)?.focus() // in the field, Enter would accept a plan that loses changes
    this.button.disabled = true
    fill(this.body, h('p.dim', null, 'Comparing …'))
    const plan = await this.plan()
    this.show(plan)
    const typing = this.reason.contains(document.activeElement)
    const warns = plan.partial || plan.only_writable || isRisky(plan)
    if (typing && warns) this.body.focus()
    if (!typing && !warns) this.button.focus()
  }

  /** @param {Plan} plan */
  show(plan) {
    this.shown = plan
    const { partial, mine, skip } = this.request
    const omission = plan.partial
      ? ['Only some files will be restored. ', (partial || mine || skip) && half]
      : plan.only_writable && onlyWritable
    const warning = plan.steps.length > 0 && omission
    const content = plan.refusal
      ? this.refusalView(plan.refusal)
      : [warning && h('p.note.past', null, warning), previewOf(plan)]
    fill(this.body, content)
    this.body.scrollTop = 0
    this.button.textContent = labelOf(this.question.action, plan)
    this.button.classList.toggle('danger', isRisky(plan))
    this.button.disabled = !plan.steps.length
  }

  /** @param {Refusal} refusal */
  refusalView({ text, offer }) {
    const why = h('p.note.bad', null, sentence(text))
    if (!offer) return why
    if (offer === 'command') return [why, command(commandOf(this.request, this.shown))]
    const label =
      offer === 'partial' ? 'Show the other files' : this.request.undo ? 'Undo it in my files' : 'Restore my files'
    const files = offer === 'partial' ? 'the other files' : 'the files that you may write'
    const accept = h('button', { type: 'button', onclick: () => this.preview({ [offer]: true }) }, label)
    return [why, h('p.dim.offer', null, `You can restore ${files}. `, half), h('p', null, accept)]
  }

  // stop shows a new plan, and throws why the previous one was not executed.
  /** @param {Plan} plan @param {Failure} [error] of the transaction @returns {never} */
  stop(plan, error) {
    const paths = plan.refusal ? [] : changedFiles(this.shown, plan)
    this.show(plan)
    if (error && error.code !== 'REV_MISMATCH') throw explain(error)
    throw busyError(paths, plan.steps, () => this.preview({ skip: [...(this.request.skip ?? []), ...paths] }))
  }

  /** @param {string} reason */
  async submit(reason) {
    const { message, done } = this.question
    const plan = await planOf(this.request) // conditions don't always notice a new file
    if (!this.dialog.open) return
    if (changedFiles(this.shown, plan).length) this.stop(plan)
    const what = message ? `${plan.partial ? 'partly ' : ''}${message}` : (plan.message ?? '')
    const rev = await execute(this.request, plan, reason ? `${what}: ${reason}` : what).catch(async (error) =>
      this.stop(await this.plan(), error),
    )
    if (place.at) go({ at: 0 })
    done(rev, plan)
  }
}

// commandOf returns the command for a request that is too large for the page.
/** @param {Request} request @param {Plan} plan */
const commandOf = ({ path = '', to, partial }, { revs }) =>
  to
    ? `doozer revert ${word(path)} --to ${to}${partial ? ' --partial' : ''}`
    : `doozer undo ${revs}${path && ` --only ${word(path)}`}`

// explain rewords the error of a transaction.
/** @param {Failure} error */
function explain(error) {
  const { code, path } = error
  if (code !== 'ISDIR' && code !== 'NOTDIR') return error
  const obstacle = code === 'ISDIR' ? `${path} is a directory now` : `a directory of ${path} is a file now`
  return new Error(`Nothing was changed, because ${obstacle}. Move or delete that first.`)
}

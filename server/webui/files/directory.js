// The export and the deletion of a whole directory. Each works on the files of a single rev.

import * as api from './api.js'
import { busyError, differing, someOf } from './busy.js'
import { base64, utf8Of } from './bytes.js'
import { ask, field, longList, mainButton } from './dialogs.js'
import { fill, h } from './dom.js'
import { base, count, number, size, word } from './format.js'
import { byPeople, isLive } from './livestate.js'
import { asFailure, must } from './narrow.js'
import { nameBelow, pathName } from './paths.js'
import { mayHide } from './restore.js'
import { mayWrite } from './rights.js'
import { toast } from './toast.js'
import { offerUndo } from './undo.js'

/** @import { Entry } from '../types/api.js' */
/** @import { Fields } from './dialogs.js' */

// Beyond these limits, the page shows the command that does the same.
const mostFiles = 65535 // as in one transaction
const mostBytes = 64 << 20 // of the values in an export, which the browser holds in memory

const listed = 8 // files that the question before a deletion names at first
const hidden = 'Files that your access rule hides are not included.'
const downloadTime = 60000 // milliseconds in which the browser must begin to save an export

/** @typedef {{ rev: number, files: Entry[] }} Listing */

/**
 * listAll returns all files below dir, without values. It returns null if there are too many.
 * @param {string} dir
 * @param {number} at
 * @returns {Promise<Listing | null>}
 */
async function listAll(dir, at) {
  /** @type {Entry[]} */
  let files = []
  for await (const page of api.list({ glob: api.globBelow(dir), at })) {
    files = files.concat(page.files)
    if (files.length > mostFiles) return null
    at = page.rev
  }
  return { rev: at, files }
}

/**
 * exportDir downloads the files below dir in the format of "doozer dump".
 * @param {string} dir
 * @param {number} at a past rev, or 0 for the current one
 */
export async function exportDir(dir, at) {
  toast(['Exporting ', pathName(dir, true), ' …'])
  try {
    const [{ rev, lines, omitted }, hides] = await Promise.all([dump(dir, at), mayHide(dir)])
    const href = URL.createObjectURL(new Blob(lines, { type: 'application/jsonl' }))
    h('a', { href, download: `${base(dir)}-${rev}.jsonl` }).click()
    setTimeout(() => URL.revokeObjectURL(href), downloadTime)
    const rest = omitted ? `, without ${count(omitted, 'file')} of running programs` : ''
    toast(`Exported ${count(lines.length, 'file')} as of rev ${rev}${rest}.${hides ? ` ${hidden}` : ''}`)
  } catch (error) {
    toast(`Nothing was exported. ${asFailure(error).message}`)
  }
}

/**
 * @param {string} dir
 * @param {number} at
 * @returns {Promise<{ rev: number, lines: string[], omitted: number }>}
 */
async function dump(dir, at) {
  const glob = api.globBelow(dir)
  const listing = await listAll(dir, at)
  if (!listing || listing.files.reduce((sum, file) => sum + file.len, 0) > mostBytes) {
    const command = `doozer dump ${word(glob)}${at ? ` --rev ${at}` : ''}`
    throw new Error(`The page exports at most ${number(mostFiles)} files and ${size(mostBytes)}. Run: ${command}`)
  }
  const lines = []
  for await (const page of api.list({ glob, at: listing.rev, values: true })) {
    lines.push(...page.files.filter(isDumped).map(lineOf))
  }
  return { rev: listing.rev, lines, omitted: listing.files.length - lines.length }
}

/**
 * isDumped follows "doozer dump", which includes live state if the user names its directory. That
 * does not hold for /redis and /etcd, because they have settings too.
 * @param {Entry} file
 */
const isDumped = (file) => !/^\/(redis|etcd)\//.test(file.path) || !isLive(file)

/** @param {Entry} file */
function lineOf(file) {
  const { path, rev, time } = file
  const bytes = must(file.bytes)
  const value = utf8Of(bytes)
  return `${JSON.stringify({ path, ...(value === null ? { value_base64: base64(bytes) } : { value }), rev, time })}\n`
}

/**
 * askDeleteDir shows the files below dir, and deletes exactly these if the user agrees.
 * @param {string} dir
 */
export function askDeleteDir(dir) {
  const preview = h('div.doomed', { tabindex: -1 }, h('p.dim', null, 'Counting …'))
  const dialog = ask({
    title: ['Delete the directory ', pathName(dir, true), '?'],
    body: [preview, field('Reason (optional)', { name: 'message', maxlength: 1000 })],
    action: 'Delete',
    kind: '.danger',
    submit,
  })
  const button = mainButton(dialog)
  /** @type {Listing | null} */
  let shown = null
  /** @type {string[]} */
  const skip = [] // the files that the user has left out

  async function show() {
    button.disabled = true
    try {
      const [all, hides] = await Promise.all([listAll(dir, 0), mayHide(dir)])
      if (!all) throw tooLarge(dir)
      shown = { ...all, files: all.files.filter(({ path }) => !skip.includes(path)) }
      const forbidden = shown.files.find((file) => !mayWrite(file.path))
      if (forbidden) throw new Error(`You may not delete ${forbidden.path}.`)
      const notes = [hides && hidden, skip.length > 0 && `Left out ${someOf(skip)}.`]
      fill(
        preview,
        doomedView(dir, shown.files),
        notes.map((text) => text && h('p.note.past', null, text)),
      )
      if (preview.querySelector('.note')) preview.focus() // in the field, Enter would pass the warning
      button.textContent = `Delete ${count(shown.files.length, 'file')}`
      button.disabled = !shown.files.length
    } catch (error) {
      fill(preview, h('p.note.bad', null, asFailure(error).message))
    }
  }

  /** @param {Fields} data */
  async function submit(data) {
    const listing = must(shown)
    const { rev } = await deleteAll(dir, listing, data.message, skip).catch(async (error) => {
      if (error.code !== 'REV_MISMATCH') throw error
      await show()
      const { files } = must(shown)
      const paths = differing(listing.files, files, (file) => file.rev)
      const leaveOut = () => {
        skip.push(...paths)
        show()
      }
      throw busyError(paths, files, leaveOut, 'Nothing was deleted. ')
    })
    offerUndo(
      [
        `Deleted ${count(listing.files.length, 'file')} in `,
        pathName(dir, true),
        skip.length > 0 && `, but not ${someOf(skip)}`,
        '.',
      ],
      rev,
    )
  }
  show()
}

/** @param {string} dir */
const tooLarge = (dir) => new Error(`One transaction can’t delete so many files. Run: doozer del -r ${word(dir)}`)

/**
 * @param {string} dir
 * @param {Entry[]} files
 */
function doomedView(dir, files) {
  if (!files.length) return h('p', null, 'There are no files here.')
  const live = files.filter((file) => !byPeople(file.path, file.message)).length
  return [
    h('p', null, `This deletes ${count(files.length, 'file')}:`),
    longList(files, (file) => h('div.mono', null, nameBelow(dir, file.path)), listed),
    live
      ? h(
          'p.note.past',
          null,
          `Running programs may be using ${number(live)} of them, for example for a lock. `,
          'Such files are deleted too, and undo does not bring them back.',
        )
      : h('p.dim', null, 'You can undo this while it is in the history.'),
  ]
}

/**
 * deleteAll deletes the listed files in one transaction. It fails with REV_MISMATCH if the
 * directory has changed since the listing, except for the files in skip.
 * @param {string} dir
 * @param {Listing} listing
 * @param {string} message
 * @param {string[]} skip
 * @returns {Promise<{ rev: number }>}
 */
async function deleteAll(dir, { rev, files }, message, skip) {
  const steps = files.map(({ path, rev }) => ({ path, rev }))
  try {
    if (!skip.length) return await api.txn(steps, message, [{ path: dir, dir: true, rev }])
  } catch (error) {
    // A condition on a directory needs a rule without exceptions in that directory.
    if (!['DENIED', 'BAD_REQUEST', 'TOO_LARGE'].includes(asFailure(error).code ?? '')) throw error
  }
  // Conditions on the files miss a new file. One that appears after this check stays.
  const now = await listAll(dir, 0)
  if (!now || now.files.some((file) => file.rev > rev && !skip.includes(file.path)))
    throw Object.assign(new Error(), { code: 'REV_MISMATCH' })
  return api.txn(steps, message).catch((error) => {
    throw ['BAD_REQUEST', 'TOO_LARGE'].includes(error.code) && !error.path ? tooLarge(dir) : error
  })
}

// The page reads and writes under one identity, its account. An open cluster has none.

import * as api from './api.js'
import { avatar } from './cards.js'
import { ask, askToken, field } from './dialogs.js'
import { h, name, patch, query } from './dom.js'
import { reload } from './drafts.js'
import { feed, on, tell } from './feed.js'
import { must } from './narrow.js'
import { pathName } from './paths.js'
import { go, onPlace, place } from './place.js'
import { mayWrite, setWritable } from './rights.js'

/** @import { Caller } from '../types/api.js' */

const element = must(document.querySelector('.account'))
const watched = api.scope()

// A dialog that opens by itself would take the keys of a user who is editing. Editors show accessNote instead.
const isEditing = () => query('.editor, .table-editor, dialog input:focus') !== null

/** startAccount shows who is logged in, and asks for access if the page may not read. */
export function startAccount() {
  on('state', () => feed.state !== 'connecting' && feed.state !== 'lost' && identify())
  on('login', () => (feed.expired ? isEditing() || askLogin() : findDialog('login')?.close()))
  on('status', () => known?.identity !== '' && !feed.statusError && identify()) // an open cluster has no rules
  onPlace(followLink)
  /** @type {Promise<void> | undefined} */
  let checked
  api.delayDenials(() => (checked ??= checkFirstRoot()))
}

/** @type {Caller | null} */
let known = null
let lastAnswer = ''
let rejected = false // whether the last request for the identity was refused

// checkFirstRoot moves a new page to a directory that the user may read. It then never
// returns, so that no view shows a denial before the reload.
async function checkFirstRoot() {
  if (feed.rev || api.root() !== '/') return
  const caller = await api.whoami().catch(() => null)
  if (!caller || !needsOtherRoot(caller)) return
  showRoot(api.bestRoot(caller, place.path))
  await new Promise(() => {})
}

/** @param {Caller} caller */
const needsOtherRoot = (caller) =>
  caller.readable.length > 0 && (!api.dirAround(caller, api.root()) || api.scope() !== watched)

// followLink shows another of the user's directories if the selected path is in it.
function followLink() {
  const dir = known && !api.isWatched(place.path) && api.dirAround(known, place.path)
  if (dir) showRoot(dir)
}

// identify reads the user's rights, and acts if they or the state of the watch have changed.
async function identify() {
  const denied = feed.state === 'denied'
  const caller = await api.whoami().catch((error) => (error.status === 403 ? null : undefined))
  const answer = JSON.stringify({ caller, denied })
  if (answer === lastAnswer || (caller === undefined && !denied)) return
  lastAnswer = answer
  rejected = caller === null
  if (caller || denied) patch(element, caller?.identity && button(caller))
  if (caller) {
    const changed = known && JSON.stringify(known) !== JSON.stringify(caller) // it may hide other files now
    known = caller
    setWritable(caller.writable)
    if (api.setOwnDirs(caller) || changed) tell('reset')
    tell('rights')
  }
  if (!denied) {
    if (caller && feed.state === 'live') findDialog('denied')?.close()
    followLink()
  } else if (caller && needsOtherRoot(caller)) showRoot(api.bestRoot(caller, place.path))
  else if (!isEditing()) askAccess()
}

/**
 * accessNote names the missing right or login, and offers a login. It returns null if the user may save.
 * @param {string[]} paths of the drafts
 */
export function accessNote(paths) {
  const forbidden = known && paths.find((path) => !mayWrite(path))
  const ended = feed.expired ? 'Your login has expired.' : feed.state === 'denied' && 'Your access has ended.'
  if (!ended && !forbidden) return null
  const action = ended ? 'Log in' : api.hasToken() && 'Use another token'
  return h(
    'p.note.bad.access',
    null,
    ended || ['You may not write ', pathName(must(forbidden)), '.'],
    ' What you have typed stays in this tab. ',
    action && h('button.link', { type: 'button', onclick: ended ? askAccess : askToken }, action),
  )
}

/** askAccess asks for what the user lacks: a login, an administrator's help, a directory, or a token. */
export function askAccess() {
  const identified = known?.identity && !api.hasToken()
  if (feed.expired) askLogin()
  else if (api.logoutURL() && rejected) showNoAccess()
  else if (api.logoutURL() || identified) askDirectory()
  else askToken()
}

/**
 * @param {string} kind
 * @returns {HTMLDialogElement | null}
 */
const findDialog = (kind) => document.querySelector(`dialog.${kind}[open]`)

// askLogin leads to the login of a proxy. That needs another tab, because this one has the drafts.
function askLogin() {
  if (findDialog('login')) return
  ask({
    title: 'Your login has expired',
    body: h('p.dim', null, 'The login opens in a new tab. Then come back: this tab keeps your unsaved edits.'),
    action: 'Log in',
    submit: async () => window.open(location.pathname, '_blank', 'noopener'),
  }).classList.add('login')
}

// showNoAccess is for a user whose token comes from a proxy, and is revoked or has expired.
function showNoAccess() {
  if (findDialog('denied')) return
  ask({
    title: 'No access',
    body: [
      h('p.dim', null, 'Your access to doozer has ended. Ask an administrator to renew it.'),
      h('p.dim', null, feed.why),
    ],
    action: 'Log out',
    submit: logOut,
  }).classList.add('denied')
}

// askDirectory is for a user whom a proxy or a certificate identifies, so that a token won't help.
function askDirectory() {
  if (findDialog('denied')) return
  ask({
    title: 'No access',
    body: [
      h('p.dim', null, feed.why),
      h('p.dim', null, 'Ask an administrator for access, or name a directory that you may read.'),
      field('Directory', { name: 'root', required: true, pattern: '/.*' }),
    ],
    action: 'Continue',
    submit: async (data) => {
      await api.setToken('', data.root.trim())
      reload()
    },
  }).classList.add('denied')
}

function logOut() {
  api.forgetToken()
  if (api.logoutURL()) location.assign(api.logoutURL())
  else location.reload()
}

/** @param {string} dir */
function showRoot(dir) {
  api.setRoot(dir)
  reload()
}

/** @param {Caller} caller */
const button = (caller) =>
  h(
    'button.quiet',
    { title: `Logged in as ${caller.identity}`, onclick: () => showAccount(caller) },
    avatar(caller.identity),
    name(caller.identity, 'bdi.who'),
  )

/** @param {Caller} caller */
function showAccount({ identity, readable }) {
  /** @param {string} dir */
  const choose = (dir) => () => {
    go({ view: 'overview', find: '' })
    showRoot(dir)
  }
  const others = readable.filter((dir) => dir !== api.root())
  ask({
    title: ['Logged in as ', name(identity)],
    body: [
      h(
        'p.dim',
        null,
        'The history shows this name with your changes.',
        api.root() !== '/' && [' You see the files in ', pathName(api.root(), true), '.'],
      ),
      others.length > 0 &&
        h(
          'div.field',
          null,
          'Show another directory',
          h(
            'div.choices',
            null,
            others.map((dir) => h('button', { type: 'button', onclick: choose(dir) }, pathName(dir, true))),
          ),
        ),
    ],
    action: (api.logoutURL() || api.hasToken()) && 'Log out',
    submit: logOut,
  })
}

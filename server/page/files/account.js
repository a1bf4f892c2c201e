// The page reads and writes under one identity, its account. A cluster without keys has none.

// @ts-check

import * as api from './api.js'
import { avatar } from './cards.js'
import { ask, askToken } from './dialogs.js'
import { h, name, patch } from './dom.js'
import { feed, on } from './feed.js'
import { pathName } from './paths.js'
import { go, place } from './place.js'

const element = document.querySelector('.account')

/** startAccount shows who is logged in, and asks for a token if the page may not read. */
export function startAccount() {
  on('state', () => feed.state !== 'connecting' && feed.state !== 'lost' && identify())
}

async function identify() {
  const denied = feed.state === 'denied'
  const caller = await api.whoami().catch(() => null)
  if (caller || denied) patch(element, caller?.identity && button(caller))
  if (!denied) return
  // A link with a token names no directory, and a rule may change.
  if (caller?.readable.length && !api.dirAround(caller, api.root())) showRoot(api.bestRoot(caller, place.path))
  else askToken()
}

/** @param {string} dir */
function showRoot(dir) {
  api.setRoot(dir)
  location.reload()
}

/** @param {api.Caller} caller */
const button = (caller) =>
  h(
    'button.quiet',
    { title: `Logged in as ${caller.identity}`, onclick: () => showAccount(caller) },
    avatar(caller.identity),
    name(caller.identity, 'bdi.who'),
  )

/** @param {api.Caller} caller */
function showAccount({ identity, readable }) {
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
    action: api.hasToken() && 'Log out',
    submit: async () => {
      api.forgetToken()
      location.reload()
    },
  })
}

// The side has the search, and shows the tree or the results of the search.

import { askAccess } from './account.js'
import * as api from './api.js'
import { commandsFor } from './commands.js'
import { askPath } from './dialogs.js'
import { closest, fill, h, icon, late, paced, patch, query, soon, tail } from './dom.js'
import { feed, on, onPoll } from './feed.js'
import { below } from './format.js'
import { people } from './journal.js'
import { List } from './list.js'
import { byPeople, ofPrograms } from './livestate.js'
import { must } from './narrow.js'
import { baseName, pathName } from './paths.js'
import { go, place } from './place.js'
import { mayWrite } from './rights.js'
import { Found } from './search.js'
import { Tree } from './tree.js'

/** @import { Change } from '../types/api.js' */
/** @import { Command } from './commands.js' */
/** @import { Place } from './place.js' */
/** @import { Row } from './tree.js' */

const freshFor = 2000 // milliseconds for which a changed row is highlighted

export class Side {
  constructor() {
    /** @type {Set<string>} */
    this.opened = new Set()
    /** @type {Map<string, number>} */
    this.fresh = new Map() // time of the last change by path
    this.here = 0 // index of the row with the keyboard focus
    const search = late(160, () => this.search())
    this.commands = h('div.commands', {
      role: 'group',
      'aria-label': 'Views, times and actions',
      onkeydown: (e) => this.keyInCommands(e),
    })
    this.input = h('input', {
      type: 'search',
      placeholder: 'Search',
      'aria-label': 'Search for files, views, times and actions',
      spellcheck: 'false',
      autocapitalize: 'off',
      autocomplete: 'off',
      value: place.find,
      oninput: () => {
        this.offer()
        search()
      },
      onfocus: () => this.offer(),
      onkeydown: (e) => this.keyInSearch(e),
    })
    this.said = h('p.found', { role: 'status', hidden: true })
    this.box = h('div.tree', {
      role: 'tree',
      tabindex: 0,
      'aria-label': 'Files',
      onkeydown: (e) => this.key(e),
      onclick: (e) => this.pick(this.list.rowOf(e), Boolean(closest(e, '.turn'))),
    })
    const add = h(
      'button.quiet.square',
      { title: 'New file', 'aria-label': 'New file', hidden: true, onclick: askPath },
      icon('plus'),
    )
    this.element = h(
      'section.side',
      { 'aria-label': 'Tree' },
      h(
        'div.search',
        { role: 'search' },
        this.input,
        icon('search'),
        h('kbd', { 'aria-hidden': 'true' }, navigator.platform.startsWith('Mac') ? '⌘ K' : 'Ctrl K'),
        add,
      ),
      this.commands,
      this.said,
      this.box,
    )
    must(this.element.querySelector('.icon')).classList.add('glass')
    this.list = new List(this.box, {
      size: () => this.rows().length,
      key: (i) => this.keyOf(this.rows()[i]),
      make: () => h('div.row', { role: 'treeitem' }),
      draw: (i, row) => this.drawRow(i, row),
    })
    this.changed = soon(() => {
      this.keepHere()
      this.list.changed()
      this.seek()
      this.said.hidden = !this.found
      patch(this.said, this.found?.said())
      this.commands.classList.toggle(
        'second',
        Boolean(this.commands.firstChild && this.found && this.found.named() >= 0),
      )
    })
    /** @type {Set<string>} */
    this.doubted = new Set() // directories that may have disappeared
    /** @type {Set<string>} */
    this.asked = new Set() // directories that askDoubted is checking
    this.settle = paced(400, () => this.askDoubted())
    on('change', (change) => this.apply(change))
    on('reset', () => this.load())
    onPoll(
      () => !place.at && this.found === this.coming && !api.ownDirs().every(api.isWatched) && this.find(place.find),
    )
    on('rights', () => {
      add.hidden = !mayWrite(api.root(), true)
      this.offer()
    })
    people.listeners.add(paced(250, () => this.findDeleted()))
    on('state', () => feed.state === 'live' && this.tree?.readAgain())
  }

  // load reads the tree and the search results as of the selected rev. The previous
  // rows stay visible until then. If the whole tree does not reach that far back, it shows
  // the widest directory around the selection that does.
  /** @returns {Promise<void>} */
  async load(root = api.root()) {
    /** @type {Tree} */
    const tree = new Tree({
      root,
      at: place.at,
      opened: this.opened,
      changed: () => tree === this.tree && this.changed(),
      list: (dir, at) => api.list({ dir, at }),
    })
    this.tree ??= tree
    this.next = tree
    const loaded = tree.read(tree.root).then(() => tree.openTo(place.path))
    this.find(place.find)
    await Promise.race([loaded, new Promise((done) => setTimeout(done, 500))])
    if (tree !== this.next) return
    this.tree = tree
    this.changed()
    await loaded
    const narrower = tree.root.error?.code === 'TOO_LATE' && (await widestAt(root, place))
    if (tree === this.next && narrower) return this.load(narrower)
    this.reveal(place.path)
  }

  findDeleted() {
    this.found?.findDeleted()
    this.changed()
  }

  search() {
    go({ find: this.input.value.trim() }, { replace: true })
  }

  // offer lists the views, times and actions that match the text of the search.
  offer() {
    /** @param {Command} command */
    const run = (command) => () => {
      this.input.value = ''
      this.search()
      this.offer()
      must(document.getElementById('main')).focus()
      command.run()
    }
    patch(
      this.commands,
      commandsFor(this.input.value.trim()).map((command) =>
        h('button.quiet', { onclick: run(command) }, icon(command.icon), h('span', null, command.label)),
      ),
    )
  }

  // find replaces the tree with the results of a search. If text is empty, it shows
  // the tree.
  /** @param {string} text */
  async find(text) {
    const typing = document.activeElement === this.input && this.input.value.trim() !== this.text
    if (!typing && this.input.value.trim() !== text) this.input.value = text
    this.text = text
    this.offer()
    const { at } = place
    this.coming = text ? new Found(text, at) : null
    const found = await this.coming?.read()
    if (place.find !== text || place.at !== at) return
    const other = this.found?.glob !== found?.glob
    this.found = found
    if (other) {
      this.setHere(0)
      this.box.scrollTop = 0
      if (!found) this.reveal(place.path)
    }
    this.changed()
  }

  /** @returns {Row[]} */
  rows() {
    return (this.found ?? this.tree)?.rows() ?? []
  }

  /** @param {Row} row */
  keyOf = (row) => (row.entry ? row.entry.path : `${row.dir.path}/`) // no other path ends with a slash

  /** @param {number} i @param {HTMLElement} row */
  drawRow(i, row) {
    const { entry, depth, extra = '', note, dir } = this.rows()[i]
    row.style.paddingLeft = `calc(4px + min(${depth * 14}px, 45%))` // keeps the name visible at any depth
    row.id = `row${i}`
    row.classList.toggle('here', i === this.here)
    row.classList.toggle('note', Boolean(note))
    if (!entry) {
      delete row.dataset.label
      return fill(
        row,
        h('span.label', null, note),
        dir.error &&
          h('button.link', { onclick: () => (feed.state === 'denied' ? askAccess() : this.tree?.read(dir)) }, 'Again'),
      )
    }
    const open = entry.dir && this.opened.has(entry.path)
    if (entry.dir) row.setAttribute('aria-expanded', String(open))
    else row.removeAttribute('aria-expanded')
    row.classList.toggle('programs', entry.dir ? ofPrograms(entry.path) : !byPeople(entry.path))
    row.setAttribute('aria-level', String(depth + 1))
    row.setAttribute('aria-selected', String(entry.path === place.path))
    const lit = this.fresh.get(entry.path)
    if (lit && lit > performance.now() - freshFor && row.dataset.lit !== String(lit)) glow(row, lit)
    const label = `${entry.dir} ${extra}/${entry.name}`
    if (row.dataset.label === label) return
    row.dataset.label = label
    const sign = icon(entry.dir ? 'chevron' : 'file')
    if (entry.dir) sign.classList.add('turn')
    fill(
      row,
      sign,
      this.found ? tail(pathName(entry.path), 'span.label') : h('span.label', null, baseName(entry.path, entry.dir)),
      extra && h('span.extra', null, extra),
    )
  }

  // apply updates the rows for a change. It also highlights a closed directory that
  // contains the change.
  /** @param {Change} change */
  apply(change) {
    if (place.at || !this.tree) return
    for (const part of new Set([this.tree, this.next, this.found, this.coming])) {
      const doubt = part?.apply(change)
      if (doubt) this.doubted.add(doubt.path)
    }
    if (this.doubted.size) this.settle()
    if (!change.del) for (const path of this.asked) if (below(path, change.path)) this.asked.delete(path)
    if (byPeople(change.path, change.message)) this.light(this.shownAs(change.path))
    this.changed()
  }

  // shownAs returns the path of the row that represents a file: the file itself, or
  // a closed directory.
  /** @param {string} path */
  shownAs(path) {
    if (this.found) return path
    for (let i = path.indexOf('/', 1); i > 0; i = path.indexOf('/', i + 1))
      if (!this.opened.has(path.slice(0, i))) return path.slice(0, i)
    return path
  }

  /** @param {string} path */
  light(path) {
    if (this.fresh.size > 1000) this.fresh.clear()
    this.fresh.set(path, performance.now())
  }

  // askDoubted checks whether directories still exist after a file in them was
  // deleted.
  async askDoubted() {
    this.asked = this.doubted
    this.doubted = new Set()
    for (const path of [...this.asked]) {
      const there = await api.exists(path)
      if (!there && this.asked.has(path)) this.tree?.remove(path)
    }
  }

  // reveal opens the directories down to a path, and scrolls to the path as soon as
  // it exists.
  /** @param {string} path */
  async reveal(path) {
    this.sought = path === '/' ? '' : path
    if (!this.found) await this.tree?.openTo(path)
    this.seek()
  }

  seek() {
    const i = this.sought ? this.rows().findIndex((r) => r.entry?.path === this.sought) : -1
    if (i < 0) return
    this.sought = ''
    this.setHere(i)
    this.list.reveal(i)
  }

  /** @param {number} i */
  setHere(i) {
    this.here = i
    this.hereAt = this.rows()[i]?.entry?.path
  }

  // keepHere finds the focused row again after rows above it have changed.
  keepHere() {
    const rows = this.rows()
    if (!this.hereAt || rows[this.here]?.entry?.path === this.hereAt) return
    const i = rows.findIndex((r) => r.entry?.path === this.hereAt)
    if (i >= 0) this.here = i
  }

  select() {
    this.list.changed()
  }

  // pick selects a row. This also opens a directory. Picking it again, or clicking
  // its arrow, closes it.
  /** @param {number} i */
  pick(i, arrow = false) {
    const { entry } = this.rows()[i] ?? {}
    if (!entry) return
    this.setHere(i)
    const stays = entry.dir && arrow
    if (stays || (entry.dir && (entry.path === place.path || !this.opened.has(entry.path)))) this.tree?.toggle(entry)
    if (!stays) go({ path: entry.path })
    this.list.changed()
  }

  /** @param {number} i */
  move(i) {
    this.setHere(Math.max(0, Math.min(i, this.rows().length - 1)))
    this.list.reveal(this.here)
    this.box.setAttribute('aria-activedescendant', `row${this.here}`)
  }

  /** @param {KeyboardEvent} e */
  key(e) {
    const rows = this.rows()
    const { entry, depth } = rows[this.here] ?? {}
    const open = entry?.dir && this.opened.has(entry.path) && !this.found
    const up = () => {
      for (let i = this.here; i >= 0; i--) if (rows[i].depth < depth) return this.move(i)
    }
    /** @type {Record<string, () => void>} */
    const keys = {
      ArrowDown: () => this.move(this.here + 1),
      ArrowUp: () =>
        this.here === 0
          ? (query(':scope > :last-child', this.commands) ?? this.input).focus()
          : this.move(this.here - 1),
      PageDown: () => this.move(this.here + this.list.page()),
      PageUp: () => this.move(this.here - this.list.page()),
      Home: () => this.move(0),
      End: () => this.move(rows.length - 1),
      ArrowRight: () => (open ? this.move(this.here + 1) : entry?.dir && this.tree?.toggle(entry, true)),
      ArrowLeft: () => (open ? this.tree?.toggle(entry, false) : up()),
      Enter: () => this.pick(this.here),
      ' ': () => this.pick(this.here),
    }
    if (e.ctrlKey || e.metaKey || e.altKey || !keys[e.key]) return
    e.preventDefault()
    keys[e.key]()
  }

  // keyInSearch handles a key in the search field. Enter chooses the first result,
  // but prefers a directory with that name, or a file whose name begins with the text.
  /** @param {KeyboardEvent} e */
  async keyInSearch(e) {
    const first = query('button', this.commands)
    if (e.key === 'Escape') return this.clear()
    if (e.key !== 'ArrowDown' && e.key !== 'Enter') return
    e.preventDefault()
    if (first && e.key === 'ArrowDown') return first.focus()
    this.search()
    this.box.focus()
    if (e.key === 'ArrowDown') return this.move(0)
    await this.find(place.find)
    const named = this.found?.named() ?? -1
    if (first && named < 0) return first.click()
    const dir = this.found?.namedDir()
    if (dir) return void go({ path: dir })
    this.move(Math.max(named, 0))
    if (this.found) this.pick(this.here)
  }

  /** @param {KeyboardEvent} e */
  keyInCommands(e) {
    if (e.key === 'Escape') return this.clear()
    const { nextSibling, previousSibling } = must(closest(e, 'button'))
    const next = { ArrowDown: nextSibling ?? this.box, ArrowUp: previousSibling ?? this.input }[e.key]
    if (!(next instanceof HTMLElement)) return
    e.preventDefault()
    next.focus()
    if (next === this.box) this.move(0)
  }

  clear() {
    this.input.value = ''
    this.search()
    this.offer()
    this.box.focus()
  }
}

// widestAt returns the widest directory below root and around path that can be read at a rev, or ''.
/** @param {string} root @param {Place} place */
async function widestAt(root, { path, at }) {
  const names = path.split('/')
  for (let depth = 2; depth <= names.length; depth++) {
    const dir = names.slice(0, depth).join('/')
    if (dir === root || !below(root, dir)) continue
    const pages = api.list({ dir, at, limit: 1 })
    if (await pages.next().catch(() => null)) return dir
  }
  return ''
}

/** @param {HTMLElement} row @param {number} lit */
function glow(row, lit) {
  row.dataset.lit = String(lit)
  if (matchMedia('(prefers-reduced-motion: reduce)').matches) return
  row.animate([{ offset: 0, backgroundColor: 'var(--glow)' }], { duration: freshFor, easing: 'ease-out' })
}

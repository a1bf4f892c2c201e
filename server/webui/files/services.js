// The view of services, queues, cron jobs and flags. docs/services.md lists their files.

import { objectOf, parseObject, textOf } from './bytes.js'
import { Collection } from './collection.js'
import { h, name } from './dom.js'
import { base, clock, count, now, number, roughlyAgo, span, took, who, word } from './format.js'
import { instanceOf } from './instance.js'
import { gone, ownerOf } from './lines.js'
import { isLive } from './livestate.js'
import { must } from './narrow.js'
import { link, place } from './place.js'
import { masked, secret } from './summary.js'
import { command, heading, problems, view } from './view.js'

/** @import { Entry } from '../types/api.js' */
/** @import { Child } from '../types/elements.js' */
/** @import { CronRun, FlagUser } from '../types/records.js' */

const states = ['ready', 'reserved', 'delayed', 'buried']

export function servicesView() {
  const [services, sessions, runs, flags, seen] = [
    '/service/*/*',
    '/session/*',
    '/once/*',
    '/flag/*',
    '/flag-seen/*/*',
  ].map((glob) => new Collection(glob))
  const jobs = new Collection('/queue/*/*/*', { values: false, keep: isLive })
  const buried = new Collection('/queue/*/buried/*', { most: 100 })
  return view(
    [services, sessions, jobs, buried, runs, flags, seen],
    () => [
      heading('Services'),
      problems(services, sessions, jobs, runs, flags, seen),
      table(
        'Registry',
        ['Service', 'Address', 'Labels', 'Registered'],
        services.groups().flatMap(([service, files]) => instances(service, files, sessions)),
        !services.error && 'doozer registry join web 10.0.0.7:8080 -- ./server',
      ),
      table(
        'Queues',
        ['Queue', 'Ready', 'Running', 'Delayed', 'Buried', 'Longest wait'],
        jobs.groups().map(([queue, files]) => queueRow(queue, files, buried)),
        !jobs.error && "doozer queue put mail 'to: ann@example.com'",
      ),
      table(
        'Cron jobs',
        ['Job', 'State', 'Last run', 'Next run', 'Output'],
        runs.all().filter(isLive).map(runRow),
        !runs.error && 'doozer once --every 24h report -- ./send-report',
      ),
      table(
        'Flags',
        ['Flag', 'Value', 'Set by', 'Used by'],
        flags.all().map((file) => flagRow(file, seen)),
        !flags.error && 'doozer flag set workers 12',
      ),
    ],
    'section.cluster.narrow',
  )
}

// table shows rows {key, cells, note}. Without rows, it shows the command that creates one.
/**
 * @param {string} title
 * @param {string[]} columns
 * @param {{ key: string, cells: Child[], note?: Child }[]} rows
 * @param {string | false} example
 */
function table(title, columns, rows, example) {
  const body = rows.map(({ key, cells, note }) => [
    h(
      'tr',
      { 'data-key': key },
      cells.map((cell, i) => h('td', { 'data-label': columns[i] }, cell)),
    ),
    note && h('tr.remark', { 'data-key': `${key}/` }, h('td', { colspan: columns.length }, note)),
  ])
  return h(
    'section.group',
    { 'data-key': title },
    h('h2', null, title),
    rows.length
      ? h(
          'table.list',
          null,
          h(
            'thead',
            null,
            h(
              'tr',
              null,
              columns.map((column) => h('th', null, column)),
            ),
          ),
          h('tbody', null, body),
        )
      : example && h('div.none', null, h('p.dim', null, 'None yet. For example:'), command(example)),
  )
}

/** @param {string} path */
const title = (path, text = base(path)) => h('a.path', { href: link({ path }) }, name(text))
/** @param {string} time */
const when = (time) => (place.at ? clock(time) : roughlyAgo(time))

/** @param {[string, string | null]} label */
function label([key, value]) {
  const text = `${key}=${value ?? ''}`
  return [name(secret.test(text) ? `${key}: value hidden` : text, 'bdi.tag'), ' ']
}

/** @param {string} service @param {Entry[]} files @param {Collection} sessions */
function instances(service, files, sessions) {
  const rows = files.flatMap((file) => {
    const instance = instanceOf(file.bytes)
    return instance ? [{ file, ...instance }] : []
  })
  const listed = new Set(rows.filter((row) => !row.problem).map((row) => row.addr))
  return rows.map(({ file, addr = '', meta, problem }, i) => {
    const session = /^([0-9a-f]{32})-/.exec(base(file.path))?.[1]
    const dead = session && gone(ownerOf(sessions, session, file.rev))
    const tag = problem ? 'skipped' : dead && 'no heartbeat'
    return {
      key: file.path,
      cells: [
        !i && [title(`/service/${service}`), h('span.dim', null, ` ${count(listed.size, 'instance')}`)],
        [
          secret.test(addr) && addr.includes('@') ? masked('', addr) : name(addr, 'bdi.mono'),
          ' ',
          tag && h('span.tag.bad', null, tag),
        ],
        Object.entries(meta ?? {}).map(label),
        [when(file.time), !session && ', by hand'],
      ],
      note: problem && h('p.wrong', null, 'Readers skip ', title(file.path), `, because ${problem}.`),
    }
  })
}

/** @param {string} queue @param {Entry[]} files @param {Collection} buried */
function queueRow(queue, files, buried) {
  const [ready, reserved, delayed, failed] = states.map((state) =>
    files.filter((file) => file.path.split('/')[3] === state),
  )
  const oldest = ready.reduce((time, file) => Math.min(time, Date.parse(file.time)), Infinity)
  const job = failed.map((file) => buried.files.get(file.path)).findLast(Boolean)
  /** @type {{ reason?: string }} */
  const { reason } = job ? parseObject(new TextDecoder().decode(job.bytes).split('\n', 1)[0]) : {}
  return {
    key: queue,
    cells: [
      title(`/queue/${queue}`),
      ...[ready, reserved, delayed].map((list) => number(list.length)),
      failed.length ? h('span.tag.bad', null, number(failed.length)) : '0',
      ready.length > 0 && !place.at && span(now() - oldest),
    ],
    note: failed.length > 0 && [
      h('p', null, reason && ['A job failed with: ', masked(queue, reason), '. '], 'To try the buried jobs again:'),
      command(kick(queue, failed.length)),
    ],
  }
}

/** @param {string} queue @param {number} n */
export const kick = (queue, n) => `doozer queue kick ${word(queue)} --count ${n}`

/** @param {Entry} file @returns {CronRun} */
export const runOf = (file) => objectOf(file)

/** @param {Entry} file */
function runRow(file) {
  const run = runOf(file)
  const [colour, state] = run.running
    ? ['.past', 'running']
    : run.error
      ? ['.bad', 'failed']
      : run.host
        ? ['.good', 'ok']
        : ['', 'not run yet']
  const output = String(run.output ?? '').trim()
  const wait = Date.parse(run.next ?? '') - now()
  return {
    key: file.path,
    cells: [
      title(file.path),
      h(`span.tag${colour}`, null, state),
      run.host && [
        when(run.began ?? run.due ?? file.time),
        ' on ',
        name(run.host),
        h('span.dim', null, `, took ${took(run.took_ms ?? 0)}`),
      ],
      run.next && (place.at ? clock(run.next) : wait > 0 ? `in ${span(wait)}` : `due for ${span(-wait)}`),
      masked(file.path, [run.error, output.split('\n').at(-1)].filter(Boolean).join(': '), `${run.error} ${output}`),
    ],
  }
}

// flagRow shows a flag, and how many programs of each group have applied its value.
/** @param {Entry} file @param {Collection} seen */
function flagRow(file, seen) {
  const flag = base(file.path)
  const value = textOf(must(file.bytes))?.trim() ?? 'binary data'
  /** @param {FlagUser} p */
  const usesFlag = (p) => Array.isArray(p.flags) && p.flags.includes(flag)
  /** @type {{ group: string, programs: FlagUser[] }[]} */
  const users = seen
    .groups()
    .map(([group, files]) => ({ group, programs: files.map(objectOf).filter(usesFlag) }))
    .filter(({ programs }) => programs.length)
  /** @param {Record<string, unknown>} [object] */
  const own = (object) => object && Object.hasOwn(object, flag) && object[flag]
  const rejection = users
    .flatMap(({ programs }) => programs)
    .map((p) => own(p.bad))
    .find(Boolean)
  /** @param {{ group: string, programs: FlagUser[] }} user */
  const usage = ({ group, programs }) => {
    const applied = programs.filter((p) => (p.rev ?? 0) >= file.rev && !own(p.old) && !own(p.bad)).length
    return h(
      'div',
      null,
      name(group),
      h(
        'span.dim',
        null,
        applied === programs.length
          ? ` ${count(applied, 'program')}`
          : ` ${applied} of ${programs.length} use this value`,
      ),
    )
  }
  return {
    key: flag,
    cells: [
      title(file.path),
      masked(flag, value.slice(0, 200), value),
      [name(who(file.author)), h('span.dim', null, ` ${when(file.time)}`)],
      users.map(usage),
    ],
    note:
      Boolean(rejection) &&
      h('p.wrong', null, 'Programs reject this value and keep the previous one: ', masked(flag, rejection, value)),
  }
}

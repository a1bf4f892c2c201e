// The view of the nodes, with the role, lag and health of each.

import * as api from './api.js'
import { showText } from './dialogs.js'
import { h, icon, name } from './dom.js'
import { count, now, number, size, span } from './format.js'
import { page } from './page.js'

const pause = 2000

export function nodesView() {
  const view = page()
  const ports = h(
    'section.ports',
    null,
    h('h2', null, 'Other endpoints of this node'),
    document.getElementById('ports'),
  )
  view.element.append(ports)
  ports.addEventListener('click', openWithToken)
  let timer

  async function ask() {
    clearTimeout(timer)
    try {
      const nodes = await api.nodes()
      draw(nodes)
    } catch (error) {
      view.title('Nodes')
      view.fill(error)
    }
    timer = setTimeout(ask, pause)
  }

  function draw(nodes) {
    const well = nodes.filter((n) => !n.wrong).length
    const leader = nodes.find((n) => n.role === 'leader')
    const all = nodes.length > 1 ? `All ${nodes.length} nodes are healthy` : 'The node is healthy'
    view.title(
      well === nodes.length ? all : `${well} of ${count(nodes.length, 'node')} ${well === 1 ? 'is' : 'are'} healthy`,
      leader
        ? [name(leader.name), ` is the leader in term ${leader.term}`]
        : 'There is no leader, so writes are not possible',
    )
    view.fill(null, h('div.cards', null, nodes.map(card)))
  }
  return { element: view.element, show: ask, hide: () => clearTimeout(timer) }
}

// openWithToken shows the target of a link in a dialog. A plain link would fail,
// because the browser itself has no token.
async function openWithToken(e) {
  const path = e.target.closest('a')?.getAttribute('href')
  if (!path || !api.hasToken()) return
  e.preventDefault()
  showText(path, await api.text(path === '/debug/pprof/' ? '/debug/pprof/goroutine?debug=1' : path))
}

function card(n) {
  const leads = n.role === 'leader'
  return h(
    `article.card${leads ? '.leader' : ''}`,
    null,
    h(
      'header',
      null,
      icon(leads ? 'crown' : 'nodes'),
      h('h2', null, name(n.name), n.self && h('span.dim', null, ' (this page)')),
      h(`span.tag.${n.wrong ? 'bad' : 'good'}`, null, n.wrong ? 'trouble' : n.role),
    ),
    n.wrong && h('p.note.bad', null, n.wrong),
    n.warning && h('p.note.past', null, n.warning),
    h(
      'dl.facts',
      null,
      fact(
        'Behind the leader',
        !leads && (n.behind === null ? 'unknown' : n.behind ? count(n.behind, 'log entry', 'log entries') : 'nothing'),
      ),
      fact(
        'Last contact with the leader',
        n.self && !leads && (n.age_ms < 1000 ? `${n.age_ms} ms ago` : `${span(n.age_ms)} ago`),
      ),
      fact('Address for clients', n.addr),
      fact('Version', n.version),
      n.self && [
        fact('Rev', number(n.rev)),
        fact('Files', number(n.files)),
        fact('Uptime', span(now() - Date.parse(n.started))),
        fact('Watches', number(n.watchers)),
        fact('Database', size(n.db_size)),
        fact('Log', size(n.log_size)),
      ],
    ),
  )
}

const fact = (what, value) => value && h('div', null, h('dt', null, what), h('dd', null, value))

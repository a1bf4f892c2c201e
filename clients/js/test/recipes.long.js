// Runs the examples of docs/javascript.md through a lost lock, an outage and SIGTERM.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { describe, it } from 'node:test'
import { Client } from 'doozer'
import { startNode } from 'doozer/testing'
import { examples } from './guide.js'
import { until } from './helpers.js'

const STORE = /^const store = .*\n/m
const onSigterm = examples.find(({ code }) => code.includes('SIGTERM')).code.replace(STORE, '')
const withSigterm = (code) => code.replace(STORE, (line) => line + onSigterm)

/** Starts a node and a client that end with the test. */
async function setUp(t) {
  const node = await startNode()
  const store = new Client(node.url, { timeout: 60_000 })
  t.after(() => store.close().then(() => node.close()))
  return { node, store }
}

/** Starts a program. Its stdout and stderr grow, and status resolves to its exit status. */
function run(t, code, url) {
  const args = ['--input-type=module', '--eval', code]
  const child = spawn(process.execPath, args, { cwd: import.meta.dirname, env: { DOOZER_URI: url } })
  t.after(() => child.kill('SIGKILL'))
  const status = once(child, 'close').then(([status, signal]) => status ?? signal)
  const program = { stdout: '', stderr: '', status, terminate: () => child.killed || child.kill('SIGTERM') }
  for (const name of ['stdout', 'stderr']) child[name].on('data', (text) => (program[name] += text))
  return program
}

/** Returns the URL of a proxy to a node. It forwards a request only if `admit` resolves to true. */
async function startProxy(t, node, admit) {
  const server = createServer(async (incoming, response) => {
    const { url, method, headers } = incoming
    if (url !== '/v1/status' && !(await admit())) return
    const outgoing = request(node.url + url, { method, headers, agent: false }, (reply) => {
      reply.on('error', () => response.destroy()).pipe(response.writeHead(reply.statusCode, reply.headers))
    })
    incoming.pipe(outgoing.on('error', () => response.destroy()))
    response.on('close', () => outgoing.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${server.address().port}`
}

/** Returns the paths of all entries of locks, leaders and instances. */
async function held(store) {
  const lists = await Promise.all(['/lock/*/e/*', '/lock/*/val', '/service/**'].map((glob) => store.list(glob)))
  return lists.flatMap((files) => [...files.keys()])
}

// Each fault happens just before a request. It reports whether the request continues.
const faults = {
  'a lost lock': {
    async inject({ store }) {
      const paths = [...(await store.list('/session/*')).keys(), ...(await held(store))]
      if (paths.length > 0) await store.txn({ delete: paths })
      return true
    },
    async check({ program }, { code }) {
      if ((await program.status) === 0) return
      assert.ok(!code.includes('LockLostError'), `the example must survive the loss:\n${program.stderr}`)
      assert.match(program.stderr, /^LockLostError/m)
    },
  },
  'an outage': {
    async inject({ node }) {
      await node.stop()
      node.restarted = node.start()
      return true
    },
    async check({ node, program }, { output }) {
      assert.deepEqual([await program.status, program.stdout, program.stderr], [0, output, ''])
      await node.restarted
    },
  },
  SIGTERM: {
    prepare: (code) => `${withSigterm(code)}console.log('at the end'); setInterval(() => {}, 1000)`,
    inject: ({ program }) => void program.terminate(),
    async check({ t, store, program }) {
      let hasExited = false
      program.status.then(() => (hasExited = true))
      await until(t, () => hasExited || program.stdout.includes('at the end'))
      program.terminate()
      assert.deepEqual([await program.status, program.stderr, await held(store)], [0, '', []])
    },
  },
}

describe('each example, with a fault before each of its requests', () => {
  for (const example of examples.filter(({ code }) => !/startNode|SIGTERM/.test(code))) {
    for (const [name, { prepare = (code) => code, inject, check }] of Object.entries(faults)) {
      it(`${example.name}: ${name}`, async (t) => {
        for (let n = 1, requests = 1; n <= requests; n++) {
          await t.test(`request ${n}`, async (t) => {
            const rig = { t, ...(await setUp(t)) }
            let count = 0
            const url = await startProxy(t, rig.node, () => ++count !== n || inject(rig))
            rig.program = run(t, prepare(example.code), url)
            await check(rig, example)
            requests = count >= n ? n + 1 : 0
          })
        }
      })
    }
  }
})

describe('the election, with a leader that works until it is stopped', () => {
  const work = `async function schedule({ signal }) {
    console.log('leads')
    for (;;) await (await import('node:timers/promises')).setTimeout(50, null, { signal })
  }`
  const election = examples.find(({ code }) => code.includes('store.lead(')).code
  const code = withSigterm(election.replace(/^async function schedule.*?^}/ms, work)).replace(
    'Client()',
    'Client({ ttl: 3000, timeout: 2000, onError: (error) => console.log(error.name) })',
  )
  const leads = (t, program, times = 1) => until(t, () => program.stdout.split('leads').length > times)
  const terminate = async (program) => {
    program.terminate()
    assert.deepEqual([await program.status, program.stderr], [0, ''])
  }

  for (const [fail, recover] of [
    ['pause', 'resume'],
    ['stop', 'start'],
  ]) {
    it(`campaigns again after ${fail} and ${recover}`, async (t) => {
      const { node } = await setUp(t)
      const leader = run(t, code, node.url)
      await leads(t, leader)
      await node[fail]()
      await until(t, () => leader.stdout.includes('LockLostError'))
      await node[recover]()
      await leads(t, leader, 2)
      await node[fail]()
      await terminate(leader) // also during an outage
    })
  }

  it('exits as a leader and as a candidate', async (t) => {
    const { node, store } = await setUp(t)
    const leader = run(t, code, node.url)
    await leads(t, leader)
    const [candidate, successor] = [run(t, code, node.url), run(t, code, node.url)]
    await until(t, async () => (await store.list('/lock/*/e/*')).size === 3)
    await terminate(candidate)
    await terminate(leader)
    await leads(t, successor)
    await terminate(successor)
    assert.deepEqual(await held(store), [])
  })

  it('ends its loop if the program closes the client without an exit', async (t) => {
    const { node } = await setUp(t)
    const leader = run(t, code.replace('process.exit()', '{}'), node.url)
    await leads(t, leader)
    await terminate(leader)
  })
})

// Timeouts and bursts, in simulated time and with simulated nodes.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Client } from 'doozer'
import { hang, problem } from './helpers.js'

const TIMEOUT = 10_000
const STEP = 100

const delay = (duration) => new Promise((resolve) => setTimeout(resolve, duration))

/** Returns a response that every call accepts. */
function success(url) {
  const snapshot = `id: 1\nevent: snapshot\ndata: {"rev":1,"first":true,"last":true,"files":[]}\n\n`
  const start = (stream) => stream.enqueue(Buffer.from(snapshot))
  if (url.includes('/v1/watch')) return new Response(new ReadableStream({ start }))
  const fields = { client: 1, ttl_ms: 6e6, rev: 1, session: '1', lasts_ms: 6e6, held: true, files: [], instances: [] }
  return Response.json(fields, { headers: { etag: '"1"' } })
}

/** Returns a client of simulated nodes. `respond` may delay or replace the response to a request. */
function simulate(t, respond, nodes = 3) {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  t.mock.method(performance, 'now', () => Date.now())
  const fetch = async (url, init) => (await respond(url, init)) || success(url)
  const urls = Array.from({ length: nodes }, (_, i) => `http://127.0.0.1:${i + 1}`)
  return new Client(urls, { fetch, timeout: TIMEOUT, ttl: 3_600_000, discover: false, onError() {} })
}

/** Lets time pass until calls have settled, and closes their client. Returns their errors and the time. */
async function settle(t, store, calls) {
  const run = async (promise) => {
    let result
    promise.then((value) => (result = { value }))
    while ((await setImmediate(), !result)) t.mock.timers.tick(STEP)
    return result.value
  }
  await setImmediate()
  t.mock.timers.tick(1) // ends the tick of the calls
  const start = Date.now()
  const results = await run(Promise.allSettled(calls))
  const took = Date.now() - start
  await run(store.close())
  return { took, errors: results.filter(({ reason }) => reason).map(({ reason }) => reason.name) }
}

// Each kind of call, with the number of requests that a new client sends for it.
const calls = {
  get: [1, (store) => store.get('/a')],
  list: [1, (store) => store.list('/*')],
  members: [1, (store) => store.members('a')],
  watch: [1, (store) => store.watch('/a').next()],
  follow: [1, (store) => store.follow('/a')],
  set: [2, (store) => store.set('/a', 1)],
  txn: [2, (store) => store.txn({ delete: ['/a'] })],
  lock: [2, (store, i) => store.lock(`a${i}`)],
  join: [2, (store) => store.join('a', 'h:1')],
  update: [3, (store) => store.update('/a', () => 1)],
  'update of many files': [3, (store, i) => store.update(`/a${i}`, () => 1)],
}
const burst = (store, call, length) => Array.from({ length }, (_, i) => call(store, i))

for (const [name, [requests, call]] of Object.entries(calls)) {
  describe(name, () => {
    it('fails at the timeout, even after slow first steps', async (t) => {
      let served = 0
      const store = simulate(t, (url, init) => (++served < requests ? delay(1500) : hang(init)))
      const { took, errors } = await settle(t, store, [call(store)])
      assert.match(errors.join(), /^(Unavailable|UnknownOutcome)Error$/)
      assert.ok(took >= TIMEOUT && took <= TIMEOUT + STEP, `took ${took} ms`)
    })

    it('fails together with the rest of a burst', async (t) => {
      const store = simulate(t, (url, init) => hang(init))
      const { took, errors } = await settle(t, store, burst(store, call, 40))
      assert.deepEqual([errors.length, took], [40, TIMEOUT])
    })

    it('accepts responses that take most of the timeout', async (t) => {
      const store = simulate(t, () => delay(9000 / requests))
      assert.deepEqual((await settle(t, store, [call(store)])).errors, [])
    })

    it('succeeds in a burst that takes longer than the timeout', async (t) => {
      const store = simulate(t, () => delay(1900))
      const { took, errors } = await settle(t, store, burst(store, call, requests === 1 ? 200 : 8))
      assert.deepEqual(errors, [])
      assert.ok(took > TIMEOUT, `took ${took} ms`)
    })
  })
}

it('counts rejected writes as progress of a burst', async (t) => {
  const store = simulate(t, (url) => delay(1000).then(() => url.endsWith('/missing') && problem(404, 'NOENT')))
  const writes = [...burst(store, () => store.delete('/missing'), 20), store.set('/a', 1)]
  assert.deepEqual((await settle(t, store, writes)).errors, Array(20).fill('NotFoundError'))
})

it('waits for the releases of a burst', async (t) => {
  let releases = 0
  const store = simulate(t, (url, { method }) => delay(1000).then(() => void (releases += method === 'DELETE')))
  const locks = burst(store, (store, i) => store.lock(`a${i}`).then((lock) => lock.release()), 20)
  const all = Promise.all(locks).then(() => assert.equal(releases, 20))
  assert.deepEqual((await settle(t, store, [all])).errors, [])
})

it('does not count the time in which the program makes a burst', async (t) => {
  const store = simulate(t, () => {})
  const first = store.get('/a')
  const { now } = Date
  t.mock.method(Date, 'now', () => now() + 2 * TIMEOUT)
  assert.deepEqual((await settle(t, store, [first, store.get('/a')])).errors, [])
})

it('does not count the time of the function of an update', async (t) => {
  const store = simulate(t, () => {})
  const updates = burst(store, () => store.update('/a', () => delay(2 * TIMEOUT).then(() => 1)), 2)
  assert.deepEqual((await settle(t, store, updates)).errors, [])
})

it('gives a waiter its wait and its timeout, and no more', async (t) => {
  const respond = (url, init) =>
    url.includes('/locks/') && init.method === 'PUT'
      ? Response.json({ lasts_ms: 6e6 })
      : init.method !== 'POST' && hang(init)
  const store = simulate(t, respond)
  const outcome = await settle(t, store, [store.lock('a', { wait: 30_000 })])
  assert.deepEqual(outcome, { took: 30_000 + TIMEOUT, errors: ['UnavailableError'] })
})

it('waits behind an overdue holder, but only until the timeout', async (t) => {
  const store = simulate(t, () => delay(150).then(() => Response.json({ lasts_ms: 6e6, overdue: true })))
  const { took, errors } = await settle(t, store, [store.lock('a', { wait: 0 })])
  assert.deepEqual(errors, ['BusyError'])
  assert.ok(took >= TIMEOUT && took <= TIMEOUT + 2 * STEP, `took ${took} ms`)
})

it('gives a call its own timeout while an earlier one opens the session', async (t) => {
  const store = simulate(t, () => Date.now() < TIMEOUT + 2000 && problem(503, 'NO_QUORUM'))
  const locks = [store.lock('a'), delay(5000).then(() => store.lock('b'))]
  assert.deepEqual((await settle(t, store, locks)).errors, ['UnavailableError'])
})

it('leaves a node that hangs, even if a signal ends each call before', async (t) => {
  let first
  const store = simulate(t, (url, init) => (first ??= url) === url && hang(init))
  const controller = new AbortController()
  const aborted = store.get('/a', { signal: controller.signal })
  setTimeout(() => controller.abort(new DOMException('too late', 'TimeoutError')), 501)
  const { took, errors } = await settle(t, store, [aborted, aborted.catch(() => store.get('/a'))])
  assert.deepEqual([errors, took], [['TimeoutError'], 500])
})

it('replaces a dead connection to the only node', async (t) => {
  let requests = 0
  const store = simulate(t, (url, init) => ++requests === 1 && hang(init), 1)
  assert.deepEqual((await settle(t, store, [store.get('/a')])).errors, [])
})

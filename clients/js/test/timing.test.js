import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Client } from 'doozer'
import { hang, problem } from './helpers.js'

const MAX_SILENCE = 2000 // for which a node waits for a leader that hangs
const ELECTION = 3000
const STEP = 50

const delay = (duration) => new Promise((resolve) => setTimeout(resolve, duration))

/**
 * Reports whether a lock with the default TTL is held after its first heartbeat meets a fault, in simulated time.
 * The nodes are numbered in the order in which the client tries them. `respond` gets that number, the time since the
 * fault began and the request, and may delay or replace the response.
 */
async function survives(t, nodes, respond) {
  const tried = []
  let began
  const fetch = async (url, init) => {
    const { port, pathname } = new URL(url)
    if (init.method === 'PUT' && pathname.startsWith('/v1/sessions/')) {
      began ??= Date.now()
      if (!tried.includes(port)) tried.push(port)
      const response = await Promise.race([respond(tried.indexOf(port), Date.now() - began, init), hang(init)])
      if (response) return response
    }
    return Response.json({ session: '1', lasts_ms: 13_500, held: true, token: 1, path: '/lock/x/e/1-1' })
  }
  const urls = Array.from({ length: nodes }, (_, i) => `http://127.0.0.1:${i + 1}`)
  const store = new Client(urls, { fetch, discover: false, onError() {} })
  const lock = await store.lock('x')
  for (let time = 0; time < 15_000; time += STEP) {
    t.mock.timers.tick(STEP)
    await setImmediate()
  }
  const { held } = lock
  await store.close()
  return held
}

it('keeps a lock while a node hangs and the others elect a leader', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  for (const nodes of [2, 3]) {
    for (let hung = 0; hung < nodes; hung++) {
      for (let outage = 0; outage <= MAX_SILENCE + ELECTION; outage += 500) {
        for (const [name, unserved] of Object.entries({ hang, reject: () => problem(503, 'NO_QUORUM') })) {
          const respond = (node, time, init) => (node === hung ? hang(init) : time < outage && unserved(init))
          assert.ok(
            await survives(t, nodes, respond),
            `node ${hung} of ${nodes} hangs, the others ${name} for ${outage} ms`,
          )
        }
      }
    }
  }
})

it('waits for a node that waits for a hung leader', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  assert.ok(await survives(t, 3, (node, time, init) => (node === 0 ? hang(init) : delay(MAX_SILENCE + STEP))))
})

it('loses a lock in a longer outage', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  assert.ok(!(await survives(t, 3, (node, time) => time < 8500 && problem(503, 'NO_QUORUM'))))
})

it('keeps a lock that it gets just after an outage', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  for (let outage = 0; outage <= 45_000; outage += 1100) {
    const end = Date.now() + outage
    // A heartbeat that is sent during the outage is lost. The lock is free at its end.
    const fetch = async (url, init) => {
      const isHeartbeat = init.method === 'PUT' && String(url).includes('/v1/sessions/')
      if (isHeartbeat && Date.now() < end) await hang(init)
      if (String(url).includes('wait_ms')) await delay(Math.max(0, Math.min(end - Date.now(), 1000)))
      return Response.json({ session: '1', lasts_ms: 13_500, held: Date.now() >= end, token: 1, path: '/lock/x/e/1-1' })
    }
    const store = new Client('http://127.0.0.1:1', { fetch, discover: false, onError() {} })
    const lock = store.lock('x')
    while (Date.now() < end + 15_000) {
      t.mock.timers.tick(STEP)
      await setImmediate()
    }
    assert.ok((await lock).held, `after an outage of ${outage} ms`)
    await store.close()
  }
})

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { ConflictError, LockLostError } from 'doozer'
import { hang, problem, setUp, suspend, until } from './helpers.js'

const entries = async (store, name) => [...(await store.list(`/lock/${name}/e/*`)).keys()]

describe('lock', () => {
  it('runs one callback at a time', async (t) => {
    const { store, name, path } = setUp(t)
    const increment = async (lock) => lock.set(path, ((await store.get(path))?.json() ?? 0) + 1)
    await Promise.all(Array.from({ length: 12 }, () => store.lock(name, increment)))
    assert.equal((await store.get(path)).json(), 12)
  })

  it('is released if the callback throws', async (t) => {
    const { store, name } = setUp(t)
    const error = new Error('from the callback')
    await assert.rejects(
      store.lock(name, () => Promise.reject(error)),
      error,
    )
    assert.deepEqual(await entries(store, name), [])
  })

  it('aborts its signal at the deadline if no node responds', async (t) => {
    let isCut = false
    const { store, errors, name } = setUp(t, {
      ttl: 2000,
      fetch: (url, init) => (isCut ? hang(init) : fetch(url, init)),
    })
    const work = async ({ signal }) => {
      isCut = true
      await once(signal, 'abort')
      isCut = false
    }
    await assert.rejects(store.lock(name, work), LockLostError)
    assert.ok(errors.at(-1) instanceof LockLostError)
  })

  it('rejects with a LockLostError whatever the loss makes the callback throw', async (t) => {
    const { store, name } = setUp(t)
    const work = (lock) => {
      suspend(t, 600_000)
      assert.equal(lock.held, false)
      return setTimeout(60_000, null, { signal: lock.signal })
    }
    await assert.rejects(store.lock(name, work), (e) => e instanceof LockLostError && e.cause.name === 'AbortError')
  })

  it('rejects only after the caller of close has continued', async (t) => {
    const { store, name, path } = setUp(t)
    const events = []
    const note = (call) => call.catch((error) => events.push(error.code))
    const watch = store.watch(path)
    await watch.next()
    const calls = [store.lock(name, ({ signal }) => once(signal, 'abort')), store.lock(name), watch.next()].map(note)
    await until(t, async () => (await entries(store, name)).length === 2)
    await Promise.all([store.close().then(() => events.push('closed')), ...calls])
    assert.deepEqual(events, ['closed', 'CLOSED', 'CLOSED', 'CLOSED'])
  })

  it('needs one connection for any number of waiters', async (t) => {
    const send = t.mock.fn(fetch)
    const { store, name } = setUp(t, { fetch: send })
    const first = await store.lock(name)
    const waiters = Array.from({ length: 5 }, () => store.lock(name, () => {}))
    await until(t, async () => (await entries(store, name)).length === 6)
    const places = send.mock.calls.flatMap((call) => call.arguments[0].match(/place=\d+&wait_ms/) ?? [])
    assert.equal(new Set(places).size, 1)
    await assert.rejects(store.lock(name, { wait: 20 }), { name: 'BusyError' })
    await Promise.all([first.release(), ...waiters])
  })

  it('is lost after the machine was suspended', async (t) => {
    const { store, name } = setUp(t)
    const lock = await store.lock(name)
    suspend(t, 600_000)
    assert.equal(lock.held, false)
    assert.ok(lock.signal.reason instanceof LockLostError)
  })

  it('counts its deadline from the first attempt of a request', async (t) => {
    let isLost = false
    const { store, name } = setUp(t, {
      async fetch(url, init) {
        const response = await fetch(url, init)
        if (!url.includes('/v1/locks/') || isLost) return response
        isLost = true
        suspend(t, 300_000)
        throw new TypeError('fetch failed')
      },
    })
    const lock = await store.lock(name)
    suspend(t, 260_000)
    assert.equal(lock.held, false)
  })

  it('tells a failed condition from a lost lock', async (t) => {
    const { store, name, path } = setUp(t)
    const lock = await store.lock(name)
    await lock.set(path, 1, { ifRev: 0 })
    await assert.rejects(lock.set(path, 2, { ifRev: 0 }), ConflictError)
    assert.equal(lock.held, true)
    await store.delete((await entries(store, name))[0])
    await assert.rejects(lock.set(path, 2), LockLostError)
    assert.equal(lock.held, false)
    await assert.rejects(lock.release(), LockLostError)
    await lock.release()
  })

  it('rejects writes after its release', async (t) => {
    const { store, name, path } = setUp(t)
    const lock = await store.lock(name, (lock) => lock)
    await assert.rejects(lock.set(path, 1), { name: 'LockLostError', message: /was released/ })
  })

  it('joins the queue again if its entry is deleted', async (t) => {
    const { store, name } = setUp(t)
    const first = await store.lock(name)
    const second = store.lock(name)
    await until(t, async () => (await entries(store, name)).length === 2)
    await store.delete((await entries(store, name))[1])
    await first.release()
    assert.equal((await second).held, true)
    assert.equal((await entries(store, name)).length, 1)
  })

  it('keeps other locks and short requests after many rejections', async (t) => {
    const send = t.mock.fn(async (url, init) => (url.includes('/denied') ? problem(403, 'DENIED') : fetch(url, init)))
    const { store, name, path } = setUp(t, { fetch: send })
    const lock = await store.lock(name)
    for (let i = 0; i < 50; i++) await assert.rejects(store.lock('denied'), { code: 'DENIED' })
    await lock.set(path, 1)
    assert.ok(send.mock.calls.every((call) => call.arguments[0].length < 600))
  })

  it('rejects bad arguments', async (t) => {
    const { store, name } = setUp(t)
    for (const options of [{ wait: -1 }, { wait: '1s' }, { limit: 0 }, { mode: 'shared' }, { timeout: 1 }]) {
      await assert.rejects(store.lock(name, options), TypeError)
    }
    await assert.rejects(
      store.lead(name, () => {}),
      TypeError,
    )
    for (const bad of ['', '..', 'a*']) await assert.rejects(store.lock(bad), { name: 'DoozerError' })
  })
})

describe('lead', () => {
  it('publishes its value for as long as it leads', async (t) => {
    const { store, name } = setUp(t)
    assert.equal(await store.lead(name, 'h1:1', { wait: 0 }, () => store.leader(name)), 'h1:1')
    assert.equal(await store.leader(name), null)
  })
})

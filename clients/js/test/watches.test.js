import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { DeniedError, UnavailableError } from 'doozer'
import { hang, problem, setUp, suspend, until } from './helpers.js'

/** Returns a response with a complete snapshot, in chunks of one byte. */
function snapshot(rev, files) {
  const text = `id: ${rev}\nevent: snapshot\ndata: ${JSON.stringify({ rev, first: true, last: true, files })}\n\n`
  return new Response(ReadableStream.from([...Buffer.from(text)].map((byte) => Uint8Array.of(byte))))
}

describe('watch', () => {
  it('does not change the files that it has yielded', async (t) => {
    const { store, path } = setUp(t)
    const watch = store.watch(path)
    const { value: before } = await watch.next()
    const rev = await store.set(path, 1)
    const { value: after } = await watch.next()
    assert.deepEqual([before.files.size, after.files.size, after.rev], [0, 1, rev])
  })

  it('rejects when its signal aborts or the client closes', async (t) => {
    const { store, path } = setUp(t)
    const controller = new AbortController()
    const watches = [store.watch(path, { signal: controller.signal }), store.watch(path)]
    await Promise.all(watches.map((watch) => watch.next()))
    const [aborted, closed] = watches.map((watch) => watch.next())
    controller.abort()
    await assert.rejects(aborted, { name: 'AbortError' })
    await Promise.all([assert.rejects(closed, { code: 'CLOSED' }), store.close()])
  })

  it('closes its connection if a timeout ends a loop', async (t) => {
    const send = t.mock.fn((url, init) => hang(init))
    const { store, path } = setUp(t, { fetch: send })
    const loop = async () => {
      for await (const snapshot of store.watch(path, { timeout: 10 })) assert.fail(snapshot)
    }
    await assert.rejects(loop, { name: 'TimeoutError' })
    assert.deepEqual(
      send.mock.calls.map((call) => call.arguments[1].signal.aborted),
      [true],
    )
  })

  it('gives up if it never began', async (t) => {
    const { store } = setUp(t, { timeout: 50, fetch: async () => problem(503, 'NO_QUORUM') })
    await assert.rejects(store.watch('/a').next(), { name: 'UnavailableError', code: 'NO_QUORUM' })
  })

  it('notices another value at the same rev, as in a replaced store', async (t) => {
    const replies = ['ä', 'ö'].map((value) => snapshot(5, [{ path: '/a', rev: 5, value }]))
    const watch = setUp(t, { discover: false, fetch: async () => replies.shift() }).store.watch('/a')
    assert.equal((await watch.next()).value.files.get('/a').text, 'ä')
    assert.equal((await watch.next()).value.files.get('/a').text, 'ö')
  })
})

describe('follow', () => {
  it('reports the errors of onChange, and calls it again', async (t) => {
    const { store, errors, path } = setUp(t)
    await store.follow(path, { onChange: ({ files }) => Promise.reject(files.size) })
    await store.set(path, 1)
    await until(t, () => errors.length === 2)
    assert.deepEqual(errors, [0, 1])
  })

  it('stays current while onChange is slow, which then skips to the current files', async (t) => {
    const { store, path } = setUp(t)
    const calls = []
    let resume
    const onChange = ({ rev, changed, files }) => {
      calls.push({ rev, changed, size: files.size })
      return new Promise((resolve) => (resume = resolve))
    }
    const files = await store.follow(`${path}/*`, { onChange })
    await store.set(`${path}/a`, 1)
    await store.set(`${path}/a`, 2)
    const rev = await store.set(`${path}/b`, 3)
    await until(t, () => files.size === 2)
    resume()
    await until(t, () => calls.length > 1)
    assert.deepEqual(calls.slice(1), [{ rev, changed: [`${path}/a`, `${path}/b`], size: 2 }])
  })

  it('skips the changes that have arrived while onChange blocked the event loop', async (t) => {
    const event = (rev) => `id: ${rev}\ndata: ${JSON.stringify({ rev, changes: [{ path: '/a', rev, value: '' }] })}\n\n`
    const text = (await snapshot(5, []).text()) + [6, 7, 8, 9].map(event).join('')
    const body = new ReadableStream({ start: (stream) => stream.enqueue(Buffer.from(text)) })
    const { store } = setUp(t, { discover: false, fetch: async () => new Response(body) })
    const revs = []
    await store.follow('/*', { onChange: ({ rev }) => revs.push(rev) })
    await until(t, () => revs.includes(9))
    assert.deepEqual(revs, [5, 9])
  })

  it('keeps its files, reports the problem and recovers', async (t) => {
    let reply = () => snapshot(5, [{ path: '/a', rev: 5, value: 'old' }])
    const { store, errors } = setUp(t, { timeout: 50, discover: false, fetch: async () => reply() })
    const files = await store.follow('/a')
    reply = () => problem(503, 'NO_QUORUM')
    await until(t, () => errors.some((error) => error instanceof UnavailableError))
    reply = () => problem(403, 'DENIED')
    await until(t, () => errors.some((error) => error instanceof DeniedError))
    assert.equal(files.get('/a').text, 'old')
    reply = () => snapshot(6, [])
    await until(t, () => files.size === 0)
  })

  it('keeps a second connection only if the program makes calls', async (t) => {
    const sockets = []
    const record = ({ request }) => request.path === '/v1/status' && sockets.push(request.socket)
    subscribe('http.client.response.finish', record)
    t.after(() => unsubscribe('http.client.response.finish', record))
    const { store, path } = setUp(t)
    const writer = setUp(t, { discover: false }).store
    const files = await store.follow(path)
    async function changeAfter(duration) {
      suspend(t, duration)
      const rev = await writer.set(path, duration)
      await until(t, () => files.get(path)?.rev === rev)
    }
    await until(t, () => sockets.length === 1)
    for (const duration of [20_000, 15_000]) {
      await changeAfter(duration)
      await store.get(path)
    }
    await until(t, () => sockets.length === 2)
    await changeAfter(0)
    assert.ok(!sockets[1].destroyed, 'a program that makes calls has lost its connection')
    await changeAfter(35_000)
    await until(t, () => sockets.length === 3)
    await until({ signal: AbortSignal.timeout(20_000) }, () => sockets[2].destroyed)
  })

  it('closes its connection', async (t) => {
    const send = t.mock.fn(fetch)
    const { store, errors, path } = setUp(t, { discover: false, fetch: send })
    const files = await store.follow(path)
    files[Symbol.dispose]()
    assert.ok(send.mock.calls.every((call) => call.arguments[1].signal.aborted))
    await store.set(path, 1)
    assert.deepEqual([files.size, errors], [0, []])
  })
})

describe('a path without wildcards', () => {
  it('gets one warning if it is missing', async (t) => {
    const { mock } = t.mock.method(console, 'warn', () => {})
    const { store, errors, name, path } = setUp(t)
    await store.set(`${path}-file`, 1)
    await store.follow(`${path}-file`)
    const watch = store.watch(`${path}-file`)
    await watch.next()
    await store.delete(`${path}-file`)
    await watch.next()
    await store.follow(`${path}/*`)
    await store.followLeader(name)
    await store.follow(path, { missingOk: true })
    await store.watch(path, { missingOk: true }).next()
    assert.equal(mock.callCount(), 0)
    await store.follow(path)
    await store.watch(path).next()
    const namesGlob = mock.calls.map((call) => call.arguments[0].includes(`use '${path}/**'`))
    assert.deepEqual([namesGlob, errors], [[true, true], []])
  })

  it('gets an error with the glob if it is a directory', async (t) => {
    const { store, path } = setUp(t)
    await store.set(`${path} é/a`, 1)
    const namesGlob = (error) => error.message.endsWith(`use '${path} é/**'`)
    for (const dir of [`${path} é`, `${path} é/`]) {
      await assert.rejects(store.follow(dir), namesGlob)
      await assert.rejects(store.list(dir), namesGlob)
    }
  })
})

describe('followService', () => {
  it('skips files that are no instances, and changes that leave the list as it is', async (t) => {
    const { store, name } = setUp(t)
    const lists = []
    const service = await store.followService(name, { onChange: (list) => lists.push(list) })
    const invalid = ['text', Uint8Array.of(0xff), null, { v: 2, addr: 'h:2' }, { v: 1 }, { v: 1, addr: 'h:3', meta: 1 }]
    for (const value of invalid) await store.set(`/service/${name}/other`, value)
    await store.set(`/service/${name}/manual`, { v: 1, addr: 'h:1' })
    await until(t, () => service.instances.length > 0)
    assert.deepEqual(lists, [[], [{ addr: 'h:1', meta: {} }]])
  })

  it('stays current while onChange is slow', async (t) => {
    const { store, name } = setUp(t)
    const service = await store.followService(name, { onChange: () => new Promise(() => {}) })
    await store.set(`/service/${name}/manual`, { v: 1, addr: 'h:1' })
    await until(t, () => service.instances.length > 0)
    assert.deepEqual(service.instances, [{ addr: 'h:1', meta: {} }])
  })

  it('skips addresses with markup', async (t) => {
    const { store, name } = setUp(t)
    const file = new URL('../../../client/registry/testdata/addresses.json', import.meta.url)
    const { plain, markup } = JSON.parse(readFileSync(file, 'utf8'))
    await Promise.all([...plain, ...markup].map((addr, i) => store.set(`/service/${name}/${i}`, { v: 1, addr })))
    const want = plain.toSorted().map((addr) => ({ addr, meta: {} }))
    assert.deepEqual((await store.followService(name)).instances, want)
    assert.deepEqual(await store.members(name), want)
  })

  it('has an age that grows without news from a node', async (t) => {
    const { store, name } = setUp(t)
    const service = await store.followService(name)
    service.close()
    assert.ok(service.age < 600_000)
    suspend(t, 600_000)
    assert.ok(service.age >= 600_000)
  })
})

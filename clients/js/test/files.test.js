import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { getEventListeners } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { describe, it } from 'node:test'
import { Client, ConflictError, DeniedError, UnavailableError, UnknownOutcomeError } from 'doozer'
import { hang, problem, setUp, suspend, until, uri } from './helpers.js'

describe('values', () => {
  it('stores strings and bytes unchanged, and the rest as JSON', async (t) => {
    const { store, path } = setUp(t)
    for (const [value, text] of [
      ['"ü"', '"ü"'],
      [Buffer.from('abcd').subarray(1, 3), 'bc'],
      [new Uint8Array([120]).buffer, 'x'],
      [2n ** 64n, '18446744073709551616'],
      [1.5, '1.5'],
      [null, 'null'],
      [{}, '{}'],
      [{ a: [true] }, '{"a":[true]}'],
    ]) {
      await store.set(path, value)
      assert.equal((await store.get(path)).text, text)
    }
  })

  it('rejects values that JSON would lose', async (t) => {
    const { store, path } = setUp(t)
    for (const value of [undefined, NaN, Infinity, () => {}, new Map([[1, 2]]), Promise.resolve(1), new Blob(['x'])]) {
      await assert.rejects(store.set(path, value), { name: 'TypeError', message: /can't store/ })
    }
    assert.equal(await store.get(path), null)
  })

  it('does not turn binary data into text', async (t) => {
    const { store, path } = setUp(t)
    await store.set(path, new Uint8Array([0xff]))
    const file = (await store.list(path)).get(path)
    assert.throws(() => file.text, /is not UTF-8/)
    await store.set(`${path}-copy`, file)
    assert.deepEqual((await store.get(`${path}-copy`)).value, new Uint8Array([0xff]))
  })

  it('writes the bytes that a buffer had at the call', async (t) => {
    const { store, path } = setUp(t)
    const buffer = Buffer.from('old')
    const written = store.set(path, buffer)
    buffer.write('new')
    await written
    assert.equal((await store.get(path)).text, 'old')
  })

  it('reads an earlier rev', async (t) => {
    const { store, path } = setUp(t)
    const rev = await store.set(path, 1)
    await store.set(path, 2)
    assert.equal((await store.get(path, { rev })).json(), 1)
    assert.equal((await store.list(path, { rev })).get(path).json(), 1)
  })
})

describe('writes', () => {
  it('never ignores a condition', async (t) => {
    const { store, path } = setUp(t)
    const rev = await store.set(path, 'kept')
    for (const options of [{ ifrev: 0 }, { ifRev: undefined }, { ifRev: '1' }, { ifRev: -1 }, 0]) {
      await assert.rejects(store.set(path, 'x', options), TypeError)
    }
    await assert.rejects(store.txn({ set: { [path]: 'x' }, if: { [path]: 0 } }), /unknown option if/)
    await assert.rejects(store.txn({ set: { [path]: 'x' }, unchanged: { [path]: undefined } }), TypeError)
    await assert.rejects(store.txn({ set: { [path]: 'x' }, unchanged: new Map([[path, 0]]) }), ConflictError)
    assert.equal((await store.get(path)).rev, rev)
  })

  it('applies concurrent writes in the order of the calls', async (t) => {
    const { store, path } = setUp(t)
    const revs = await Promise.all([1, 2, 3, 4].map((n) => store.set(path, n)))
    assert.deepEqual(
      revs,
      revs.toSorted((a, b) => a - b),
    )
    assert.equal((await store.get(path)).text, '4')
  })

  it('lets updates of one file take turns', async (t) => {
    const { store, path } = setUp(t)
    const increment = t.mock.fn(async (file) => (file?.json() ?? 0) + 1)
    await Promise.all(Array.from({ length: 20 }, () => store.update(path, increment)))
    assert.equal((await store.get(path)).json(), 20)
    assert.equal(increment.mock.callCount(), 20)
  })

  it('passes on the error of an update, even a conflict', async (t) => {
    const { store, path } = setUp(t)
    const error = new ConflictError('from the callback')
    await assert.rejects(
      store.update(path, () => Promise.reject(error)),
      error,
    )
    await store.update(path, () => 'next')
  })

  it('reports an aborted write as unknown only if it was sent', async (t) => {
    const send = t.mock.fn((url, init) => (init.method === 'PUT' ? hang(init) : fetch(url, init)))
    const { store, path } = setUp(t, { fetch: send })
    const controller = new AbortController()
    const [sent, queued] = [1, 2].map((n) => store.set(path, n, { signal: controller.signal }))
    await until(t, () => send.mock.calls.some((call) => call.arguments[1].method === 'PUT'))
    controller.abort()
    await Promise.all([assert.rejects(sent, UnknownOutcomeError), assert.rejects(queued, { name: 'AbortError' })])
  })

  it('does not take a later rejection for the outcome of a lost attempt', async (t) => {
    const replies = [() => Promise.reject(new TypeError('fetch failed')), async () => problem(403, 'DENIED')]
    const { store, path } = setUp(t, {
      fetch: (url, init) => (init.method === 'PUT' ? replies.shift()() : fetch(url, init)),
    })
    await assert.rejects(store.set(path, 1), (e) => e instanceof UnknownOutcomeError && e.cause instanceof DeniedError)
  })

  it('gets a new id after a long pause', async (t) => {
    const send = t.mock.fn(fetch)
    const { store, path } = setUp(t, { fetch: send })
    const ids = () => send.mock.calls.map((call) => call.arguments[1].headers['doozer-write-id']).filter(Boolean)
    await store.set(path, 1)
    await store.set(path, 2)
    assert.match(ids().at(-1), /-2$/)
    suspend(t, 600_000)
    await store.set(path, 3)
    assert.match(ids().at(-1), /-1$/)
  })

  it('does not give queued writes a timeout each during an outage', async (t) => {
    const send = t.mock.fn(async () => problem(503, 'NO_QUORUM'))
    const { store, path } = setUp(t, { timeout: 100, fetch: send })
    const results = await Promise.allSettled(Array.from({ length: 100 }, () => store.set(path, 1)))
    assert.ok(results.every(({ reason }) => reason instanceof UnavailableError))
    assert.ok(send.mock.callCount() < 100)
  })
})

describe('requests', () => {
  it('does not retry after a bug or a response from another kind of server', async (t) => {
    const bug = new RangeError('a bug')
    await assert.rejects(setUp(t, { fetch: () => Promise.reject(bug) }).store.get('/a'), bug)
    const { store } = setUp(t, { fetch: async () => new Response('not found', { status: 404 }) })
    await assert.rejects(store.get('/a'), /check that this is the web port of a node/)
  })

  it('leaves no listener on a signal', async (t) => {
    const { store, path, name } = setUp(t)
    const { signal } = new AbortController()
    await store.get(path, { signal })
    await store.update(path, () => 1, { signal })
    await store.lock(name, { signal }, () => {})
    for await (const { files } of store.watch(path, { signal })) if (files.size > 0) break
    assert.deepEqual(getEventListeners(signal, 'abort'), [])
  })

  it('rejects calls after close', async (t) => {
    const { store, path, name } = setUp(t)
    await store.close()
    for (const call of [() => store.get(path), () => store.set(path, 1), () => store.lock(name)]) {
      await assert.rejects(call, { code: 'CLOSED' })
    }
  })
})

describe('addresses', () => {
  for (const [address, options, url] of [
    ['h1', {}, 'http://h1:8000'],
    ['h1:8046', {}, 'http://h1:8000'],
    ['doozer:?ca=[::1]:9000', {}, 'http://[::1]:9000'],
    ['h1:9000', { token: 'secret' }, 'https://h1:9000'],
    [new URL('https://h1/store/'), {}, 'https://h1/store'],
  ]) {
    it(`finds ${address} at ${url}`, async (t) => {
      const fetch = t.mock.fn(async () => problem(404, 'NOENT'))
      await new Client(address, { ...options, fetch }).get('/a')
      assert.equal(fetch.mock.calls[0].arguments[0], `${url}/v1/files/a`)
    })
  }

  it('asks for no other nodes with stay=named', async (t) => {
    for (const [stay, asks] of Object.entries({ named: false, nearest: true })) {
      const fetch = t.mock.fn(async () => new Response('{}', { headers: { etag: '"1"' } }))
      await new Client(`doozer:?ca=h1&stay=${stay}`, { fetch }).get('/a')
      const urls = fetch.mock.calls.map((call) => call.arguments[0])
      assert.equal(urls.includes('http://h1:8000/v1/status'), asks)
    }
  })

  it('uses no TLS on loopback if the port has none', async (t) => {
    const store = new Client(new URL(uri).host, { token: 'secret', timeout: 60_000 })
    t.after(() => store.close())
    assert.equal(await store.get('/missing'), null)
  })

  it('never uses plain HTTP with a key file or certificate', async (t) => {
    const directory = mkdtempSync(`${tmpdir()}/doozer-`)
    t.after(() => rmSync(directory, { recursive: true }))
    const key = `${directory}/key`
    execFileSync(process.env.DOOZERD, ['init', `--dir=${directory}`, `--key=${key}`, 'a=127.0.0.1'])
    const { store, path } = setUp(t)
    for (const options of [{ key }, { key, token: 'secret' }, { ca: key, token: 'secret' }]) {
      // On a busy machine, a call can time out before its first handshake fails.
      await until(t, async () => {
        const stranger = new Client(new URL(uri).host, { ...options, timeout: 200 })
        const outcome = await stranger.set(path, 1).catch((error) => error)
        await stranger.close()
        assert.ok(outcome instanceof UnavailableError, `the write returned ${outcome}`)
        return outcome.message.includes('may belong to another cluster')
      })
    }
    assert.equal(await store.get(path), null)
  })

  it('names the version of Node.js that a key file needs', () => {
    const program = `delete process.getBuiltinModule
      const { Client } = await import('doozer')
      new Client('/etc/app.key')`
    const options = { cwd: import.meta.dirname, stdio: 'pipe' }
    const run = () => execFileSync(process.execPath, ['--input-type=module', '-e', program], options)
    assert.throws(run, /TypeError: a key or ca needs Node.js 26/)
  })

  it('needs no home directory', () => {
    const program = `process.getBuiltinModule('node:os').homedir = () => { throw new Error('ENOENT') }
      const { Client } = await import('doozer')
      await new Client().close()`
    const options = { cwd: import.meta.dirname, env: { DOOZER_URI: '' } }
    execFileSync(process.execPath, ['--input-type=module', '-e', program], options)
  })

  it('rejects bad settings at once', () => {
    for (const [args, message] of [
      [[''], /no address/],
      [['8000'], /bad address/],
      [['ftp://h1'], /bad address/],
      [['http://me:secret@h1'], /can't contain a password/],
      [['doozer:?srv=example.com'], /srv= is not supported/],
      [['./missing.key'], /ENOENT.*missing.key/],
      [['C:\\keys\\missing'], /ENOENT.*missing/],
      [[import.meta.filename.replace('files.test', 'helpers')], /is not a key file/],
      [[{ key: '-----BEGIN PRIVATE KEY-----' }], /pass the file's path/],
      [[{ nodes: [] }], /unknown option nodes/],
      [['h1', { ttl: 15 }], /ttl \(milliseconds\) must be an integer from 1000/],
      [['h1', { token: 'a\nb' }], /bad token/],
    ]) {
      assert.throws(() => new Client(...args), message)
    }
  })
})

it('writes a large directory at one rev, and notices a change in it', async (t) => {
  const { store, path } = setUp(t)
  const glob = `${path}/**`
  const watch = store.watch(glob)
  await watch.next()
  const set = Object.fromEntries(Array.from({ length: 10000 }, (_, i) => [`${path}/${i}`, i]))
  const rev = await store.txn({ set })
  assert.equal((await watch.next()).value.changed.length, 10000)
  await watch.return()
  const guarded = { set: { [`${path}/0`]: 1 }, unchanged: { [glob]: (await store.list(glob)).rev } }
  await store.txn(guarded)
  await assert.rejects(store.txn(guarded), ConflictError)
  const { created, version } = await store.get(`${path}/0`)
  assert.deepEqual({ created, version }, { created: rev, version: 2 })
})

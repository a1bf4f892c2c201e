import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { it } from 'node:test'
import { Client } from 'doozer'
import { startNode } from 'doozer/testing'
import { readPem, settingIn } from '../src/keys.js'
import { setUp } from './helpers.js'

const callback = () => 1

// For each method: arguments that it accepts before its options, and options that it must reject.
const methods = {
  get: [['/a'], { rev: -1 }, { rev: 1.5 }, { rev: [1] }],
  list: [['/*'], { rev: 'latest' }],
  set: [['/a', 1], { message: {} }, { rev: 1 }],
  delete: [['/a'], { message: {} }, { ifRev: null }],
  update: [['/a', callback], { message: {} }, { ifRev: 1 }],
  txn: [[{}], { message: {} }],
  watch: [['/*'], { timeout: '1s' }, { timeout: -1 }, { timeout: NaN }, { onChange: callback }],
  follow: [['/*'], { onChange: 'log' }, { timeout: 1 }],
  followService: [['a'], { onChange: {} }],
  followLeader: [['a'], { onChange: {} }],
  lock: [['a'], { why: 1 }, { mode: 'read', limit: 2 }, { ttl: 1000 }],
  lead: [['a', 'h:1'], { wait: '1s' }, { limit: 2 }],
  leader: [['a'], { rev: 1 }],
  join: [['a', 'h:1'], { meta: 'zone=a' }, { meta: ['a'] }, { meta: { weight: 1 } }],
  members: [['a'], { meta: {} }],
}

it('rejects arguments that a method cannot use, before any request', async (t) => {
  const fetch = t.mock.fn()
  const { store } = setUp(t, { fetch })
  const rejects = (method, ...args) =>
    assert.rejects(async () => store[method](...args), TypeError, `${method}(${args})`)
  const names = Object.getOwnPropertyNames(Client.prototype).filter((name) => !['constructor', 'close'].includes(name))
  assert.deepEqual(names.sort(), Object.keys(methods).sort())

  for (const [method, [args, ...badOptions]] of Object.entries(methods)) {
    for (const options of [...badOptions, { signal: new AbortController() }, { unknown: 1 }, 5000, null]) {
      await rejects(method, ...args, options)
    }
    for (const i of args.keys()) await rejects(method, ...args.with(i, undefined))
    await rejects(method, ...args.with(0, ['/a']))
  }
  for (const transaction of [{ set: ['/a'] }, { set: '/a' }, { delete: '/a' }, { delete: [1] }, { unchanged: 1 }]) {
    await rejects('txn', transaction)
  }
  await rejects('lock', 'a', callback, { wait: 0 })
  await rejects('lock', 'a', {}, 'callback')
  await rejects('lead', 'a', 'h:1', callback, { wait: 0 })
  await rejects('lead', 'a', 'h:1', {}, callback, {})

  for (const [method, arg] of [
    ['followService', '*'],
    ['followService', 'a/b'],
    ['followLeader', '*'],
    ['followLeader', ''],
    ['txn', { set: { '/\ud800': 1 } }],
  ]) {
    await assert.rejects(store[method](arg), { code: 'BAD_PATH' })
  }
  assert.equal(fetch.mock.callCount(), 0)
})

it('rejects arguments that a lock cannot use', async (t) => {
  const { store, name, path } = setUp(t)
  await store.lock(name, async (lock) => {
    for (const args of [[1, 1], [path], [path, 1, { rev: 1 }], [path, 1, { signal: 1 }]]) {
      await assert.rejects(lock.set(...args), TypeError)
    }
    for (const args of [[], [{ unchanged: [1] }], [{ set: { [path]: 1 } }, { ifRev: 1 }]]) {
      await assert.rejects(lock.txn(...args), TypeError)
    }
  })
  assert.equal(await store.get(path), null)
})

it('rejects settings that a client cannot use', () => {
  for (const options of [{ key: 1 }, { ca: [] }, { token: 1 }, { discover: 'no' }, { onError: 1 }, { fetch: {} }]) {
    assert.throws(() => new Client('h1', options), TypeError)
  }
  for (const uri of [8000, [undefined], [{ host: 'h1' }]]) assert.throws(() => new Client(uri), TypeError)
})

it('accepts meta as a Map', async (t) => {
  const { store, name } = setUp(t)
  await store.join(name, 'h:1', { meta: new Map([['zone', 'a']]) })
  assert.deepEqual(await store.members(name), [{ addr: 'h:1', meta: { zone: 'a' } }])
})

it('reads key files as editors on Windows save them', (t) => {
  const directory = mkdtempSync(`${tmpdir()}/doozer-`)
  t.after(() => rmSync(directory, { recursive: true }))
  const path = `${directory}/key`
  const text = 'web h1:8000\n# für\n-----BEGIN CERTIFICATE-----\n'
  const utf16 = (text) => Buffer.from(text, 'utf16le')
  for (const encode of [Buffer.from, utf16, (text) => utf16(text).swap16()]) {
    for (const saved of [text, `\ufeff${text}`, `\ufeff${text.replaceAll('\n', '\r\n')}`]) {
      writeFileSync(path, encode(saved))
      assert.deepEqual([readPem(path), settingIn(path, 'web')], [text, 'h1:8000'])
    }
  }
  for (const [bytes, message] of [
    [utf16(text).subarray(0, -1), /truncated/],
    [utf16('\ufeff\0w\0'), /UTF-32/],
    [Buffer.alloc(9 << 20, 'x'), /too large/],
  ]) {
    writeFileSync(path, bytes)
    assert.throws(() => new Client(path), message)
  }
})

it('says why a test node does not start', async () => {
  await assert.rejects(startNode('/missing/doozerd'), /ENOENT.*set DOOZERD/)
  await assert.rejects(startNode(process.execPath), /doozerd did not start: .*bad option/)
})

// TestJest runs this file in a new project. Jest gives it other globals than Node.js's own modules have.

const { readFile } = require('node:fs/promises')
const { BusyError, Client, UnavailableError } = require('doozer')
const { startNode } = require('doozer/testing')

jest.setTimeout(120_000)

let node
beforeAll(async () => (node = await startNode()))
afterAll(() => node.close())

test.each([{}, { fetch }])('a client with %p', async (options) => {
  const store = new Client(new URL(node.url), { timeout: 60_000, ...options })
  const bytes = await readFile(__filename)
  await store.lock('a', async (lock) => {
    await lock.set('/a', bytes.buffer.slice(bytes.byteOffset, bytes.byteOffset + bytes.length))
    await expect(store.lock('a', { wait: 0 })).rejects.toThrow(BusyError)
  })
  expect((await store.follow('/a')).get('/a').text).toBe(bytes.toString())
  await store.close()

  await node.stop()
  await expect(new Client(node.url, { timeout: 100, ...options }).get('/a')).rejects.toThrow(UnavailableError)
  const watch = new Client(node.url, { timeout: 60_000, ...options }).watch('/a', { timeout: 1 })
  await expect(watch.next()).rejects.toMatchObject({ name: 'TimeoutError' })
  await watch.return()
  await node.start()
})

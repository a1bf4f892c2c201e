// Single requests, with node:http and with fetch, to a simulated node.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { networkInterfaces } from 'node:os'
import { describe, it } from 'node:test'
import { Client } from 'doozer'

const hasIPv6 = Object.values(networkInterfaces())
  .flat()
  .some(({ address }) => address === '::1')

for (const [name, fetch] of [['node:http'], ['fetch', globalThis.fetch]]) {
  /** Returns a client of a server that announces a value of four bytes, and then calls `respond`. */
  async function serve(t, respond, host = '127.0.0.1') {
    const server = createServer((_, response) => respond(response.writeHead(200, { etag: '"1"', 'content-length': 4 })))
    await once(server.listen(0, host.replace(/[[\]]/g, '')), 'listening')
    const store = new Client(`http://${host}:${server.address().port}`, { fetch, discover: false })
    t.after(() => store.close().then(() => server.close().closeAllConnections()))
    return store
  }

  describe(name, () => {
    it('repeats a request whose response breaks off', async (t) => {
      let requests = 0
      const store = await serve(t, (response) => {
        requests++
        if (requests === 1) response.write('ab', () => response.destroy())
        else response.end('abcd')
      })
      assert.equal((await store.get('/a')).text, 'abcd')
    })

    it('closes the connection of an aborted call', async (t) => {
      const controller = new AbortController()
      let closed
      const store = await serve(t, (response) => {
        closed = once(response, 'close')
        response.write('ab', () => controller.abort())
      })
      await assert.rejects(store.get('/a', { signal: controller.signal }), { name: 'AbortError' })
      await closed
    })

    it('reaches an IPv6 address', { skip: !hasIPv6 }, async (t) => {
      const store = await serve(t, (response) => response.end('abcd'), '[::1]')
      assert.equal((await store.get('/a')).text, 'abcd')
    })
  })
}

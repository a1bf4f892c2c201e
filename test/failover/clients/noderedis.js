#!/usr/bin/env node
// Writes through node-redis with its default settings until it is killed, and
// prints when each write was acknowledged. The arguments are the group and the
// host:port of each Sentinel.
const { createSentinel } = require('redis')

const [name, ...addrs] = process.argv.slice(2)
const sentinel = createSentinel({
  name,
  sentinelRootNodes: addrs.map((a) => ({ host: a.split(':')[0], port: Number(a.split(':')[1]) })),
})
sentinel.on('error', (err) => console.log('error', err.message))

async function main() {
  await sentinel.connect()
  for (;;) {
    try {
      await sentinel.set('noderedis', 'x')
      console.log('ok', Date.now())
    } catch (err) {
      console.log('error', err.message)
    }
    await new Promise((done) => setTimeout(done, 5))
  }
}
main()

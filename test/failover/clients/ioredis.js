#!/usr/bin/env node
// Writes through ioredis with its default settings until it is killed, and prints
// when each write was acknowledged. The arguments are the group and the host:port
// of each Sentinel.
const Redis = require('ioredis')

const [name, ...addrs] = process.argv.slice(2)
const redis = new Redis({
  name,
  sentinels: addrs.map((a) => ({ host: a.split(':')[0], port: Number(a.split(':')[1]) })),
})
redis.on('error', (err) => console.log('error', err.message))

async function main() {
  for (;;) {
    try {
      await redis.set('ioredis', 'x')
      console.log('ok', Date.now())
    } catch (err) {
      console.log('error', err.message)
    }
    await new Promise((done) => setTimeout(done, 5))
  }
}
main()

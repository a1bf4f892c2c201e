// TestJavaScriptInBrowser loads this module in Chromium, and waits for the file /result.

import { BusyError, Client, ConflictError } from '/doozer.js'

const store = new Client({ timeout: 60_000, ttl: 600_000 })

function check(condition, what) {
  if (!condition) throw new Error(`failed: ${what}`)
}

async function until(condition) {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 10))
}

async function files() {
  const rev = await store.set('/a b#ü', Uint8Array.of(0xff, 0), { ifRev: 0 })
  const file = await store.get('/a b#ü')
  check(file.rev === rev && file.value.join() === '255,0', 'a binary value')
  check((await store.set('/a b#ü', '', { ifRev: 0 }).catch((error) => error)) instanceof ConflictError, 'a conflict')
  await store.update('/a b#ü', () => '')
  check((await store.get('/a b#ü')).text === '', 'an empty value')
  await store.delete('/a b#ü')
  check((await store.get('/a b#ü')) === null, 'a missing file')
}

async function example() {
  await import('/example.js')
  await store.set('/banner', 'hello')
  await until(() => document.title === 'hello')
}

async function closedPageReleasesLock() {
  const frame = document.body.appendChild(document.createElement('iframe'))
  frame.src = '/?frame'
  for await (const { files } of store.watch('/framed')) if (files.size > 0) break
  check((await store.lock('x', { wait: 0 }).catch((error) => error)) instanceof BusyError, 'a busy lock')
  frame.remove()
  await store.lock('x', (lock) => lock.txn({ delete: ['/framed'] }))
}

if (location.search === '?frame') {
  const lock = await store.lock('x')
  await lock.set('/framed', 1)
} else {
  try {
    await files()
    await example()
    await closedPageReleasesLock()
    await store.set('/result', 'ok')
  } catch (error) {
    await fetch('/v1/files/result', { method: 'PUT', body: error.stack })
  }
}

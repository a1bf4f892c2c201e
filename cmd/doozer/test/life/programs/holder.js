// Holds a lock for ever, and follows the counter. It prints only what goes wrong.

import { Client } from 'doozer'

const store = new Client(process.argv[2])
const lock = await store.lock('javascript')
/** @type {number | undefined} */
let last
for await (const { files } of store.watch('/app/count')) {
  const count = Number(files.get('/app/count')?.text)
  if (last !== undefined && count !== last + 1) {
    throw new Error(`the watch went from ${last} to ${count}`)
  }
  last = count
  lock.signal.throwIfAborted()
  if (count % 100 === 0) {
    await store.set('/app/seen/javascript', count)
  }
}

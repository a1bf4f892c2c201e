// TypeScript checks this use of the types. It is never run.

import { Client, ConflictError, type Lock, type Member, type StoredFile } from 'doozer'
import { startNode } from 'doozer/testing'

await using store = new Client(['http://h1:8000', new URL('http://h2:8000')], { timeout: 5000, fetch })
new Client({ key: '/etc/app.key' })

const file = (await store.get('/db')) satisfies StoredFile | null
file?.json<{ port: number }>().port satisfies number | undefined
try {
  ;(await store.set('/db', { port: 1 }, { ifRev: file?.rev ?? 0 })) satisfies number
} catch (error) {
  if (error instanceof ConflictError) error.rev satisfies number
}
await store.update('/n', async (n) => Number(n?.text ?? 0) + 1, { signal: AbortSignal.timeout(1000) })
await store.txn({ set: { '/a': new Uint8Array(1) }, delete: ['/b'], unchanged: { '/a': 0 } }, { message: 'why' })

using settings = await store.follow('/app/**', { onChange: ({ changed }) => changed.join() })
for await (const { files } of store.watch('/app/**')) files.get('/app/limit')?.text satisfies string | undefined

;(await store.lock('a', async ({ token }) => token)) satisfies number
;(await store.lock('a', { limit: 2, wait: 0 }, () => 'done')) satisfies string
;(await store.lead('a', 'h1:1', ({ held }) => held)) satisfies boolean
await using lock: Lock = await store.lock('a', { mode: 'read' })
await fetch('/', { signal: lock.signal })

await using registration = await store.join('web', 'h1:1', { meta: { zone: 'a' } })
await registration.leave()
;(await store.members('web')) satisfies Member[]

using web = await store.followService('web', { onChange: (instances) => instances[0]?.meta.zone })
web.instances satisfies readonly Member[]
using election = await store.followLeader('a', { onChange: (leader) => leader?.token })
election.leader?.value satisfies string | undefined
await using watch = store.watch('/a', { timeout: 1000 })
watch satisfies AsyncGenerator<unknown, void, undefined>
await watch.return(undefined)
await watch.return()

await using node = await startNode()
new Client(node.url)

// @ts-expect-error: the file may be missing
file.text
// @ts-expect-error: the function must return the new value
await store.update('/n', () => {})
// @ts-expect-error: there is no such option
await store.set('/n', 1, { rev: 1 })
// @ts-expect-error: followed files are read-only
settings.delete('/app/limit')
// @ts-expect-error: an election has no limit
await store.lead('a', 'h1:1', { limit: 2 })

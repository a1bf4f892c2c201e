// Makes the calls of the JavaScript client for the scenarios. doc.go describes the input and output.

import { createInterface } from 'node:readline'
import { Client, DoozerError, NotFoundError } from 'doozer'

let client
const objects = new Map() // locks, registrations and watches by request id
const controllers = new Map() // of pending locks, by request id

const decode = (base64) => Buffer.from(base64, 'base64')
const encode = (file) => Buffer.from(file.value).toString('base64')
const mapValues = (entries, convert) => Object.fromEntries([...entries].map(([key, value]) => [key, convert(value)]))
const condition = (ifRev) => (ifRev === undefined ? {} : { ifRev })
const describe = ({ addr, meta }) =>
  [
    addr,
    ...Object.entries(meta)
      .sort()
      .map((pair) => pair.join('=')),
  ].join(';')
const written = async (rev) => ({ rev: await rev })

async function keep(id, promise) {
  objects.set(id, await promise)
  return { token: objects.get(id).token }
}

function fail() {
  throw new Error('the callback fails on purpose')
}

const verbs = {
  open({ nodes, key, token, ca, ttl_ms: ttl, timeout_ms: timeout }) {
    client = new Client(nodes, { key, token, ca, ttl, timeout })
  },
  async get({ path }) {
    const file = await client.get(path)
    if (!file) throw new NotFoundError(path)
    return { value: encode(file), rev: file.rev }
  },
  set: ({ path, value, if_rev }) => written(client.set(path, decode(value), condition(if_rev))),
  delete: ({ path, if_rev }) => written(client.delete(path, condition(if_rev))),
  update: ({ path }) => written(client.update(path, (file) => Number(file?.text ?? 0) + 1)),
  txn: ({ set = {}, delete: paths, unchanged }) =>
    written(client.txn({ set: mapValues(Object.entries(set), decode), delete: paths, unchanged })),
  watch: ({ id, glob, wait_ms: timeout }) => keep(id, client.watch(glob, { timeout })),
  'stop-watch': async ({ of }) => void (await objects.get(of).return()),
  async next({ of }) {
    const { done, value } = await objects.get(of).next()
    return done ? { error: 'Cancelled' } : { files: mapValues(value.files, encode), changed: value.changed }
  },
  follow: ({ id, glob, fail: fails }) => keep(id, client.follow(glob, { onChange: fails && fail })),
  'follow-service': ({ id, name }) => keep(id, client.followService(name)),
  'follow-leader': ({ id, name }) => keep(id, client.followLeader(name)),
  view({ of }) {
    const live = objects.get(of)
    if ('instances' in live) return { instances: live.instances.map(describe) }
    if ('leader' in live) return { leader: live.leader?.value ?? '', token: live.leader?.token ?? 0 }
    return { files: mapValues(live, encode) }
  },
  lock({ id, name, mode, limit, wait_ms: wait }) {
    controllers.set(id, new AbortController())
    return keep(id, client.lock(name, { mode, limit, wait, signal: controllers.get(id).signal }))
  },
  lead({ id, name, addr }) {
    controllers.set(id, new AbortController())
    return keep(id, client.lead(name, addr, { signal: controllers.get(id).signal }))
  },
  join: ({ id, name, addr, meta }) => keep(id, client.join(name, addr, { meta })),
  members: async ({ name }) => ({ members: (await client.members(name)).map(({ addr }) => addr) }),
  held({ of }) {
    const { held, signal } = objects.get(of)
    if (held === signal.aborted) throw new Error(`held and signal.aborted are both ${held}`)
    return { held }
  },
  'lock-set': ({ of, path, value }) => written(objects.get(of).set(path, decode(value))),
  release: ({ of }) => objects.get(of)[Symbol.asyncDispose](),
  cancel: ({ of }) => controllers.get(of).abort(),
  block: ({ for_ms: duration }) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, duration),
  close: () => client.close(),
}

function failure(error) {
  const { name, message, path, rev } = error
  if (name === 'AbortError') return { error: 'Cancelled', message }
  if (name === 'TimeoutError') return { error: 'Timeout', message }
  if (!(error instanceof DoozerError)) throw error
  return { error: name === 'DoozerError' ? 'Error' : name.replace(/Error$/, ''), message, path, rev }
}

// At the end of the input there is nothing to do: the client releases its locks when the event loop is empty.
const lines = createInterface({ input: process.stdin })
lines.on('line', async (line) => {
  const request = JSON.parse(line)
  const response = await Promise.resolve(request).then(verbs[request.do]).catch(failure)
  console.log(JSON.stringify({ id: request.id, ...response }))
})

process.once('SIGINT', async () => {
  await client.close()
  process.exit(130)
})

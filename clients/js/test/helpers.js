import { randomUUID } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import { Client } from 'doozer'

export const uri = process.env.DOOZER_TEST_URI
if (!uri) throw new Error('these tests need a node: run "go test ./test/clients -run TestJavaScript"')

/**
 * Returns a client that is closed after the test, the errors of its background work, and a name and a path that no
 * other test uses. No timeout or TTL passes unless the options say so.
 */
export function setUp(t, options) {
  const errors = []
  const store = new Client(uri, { timeout: 60_000, ttl: 600_000, onError: (error) => errors.push(error), ...options })
  t.after(() => store.close())
  const name = randomUUID()
  return { store, errors, name, path: `/${name}` }
}

/** Waits until a condition holds. */
export async function until(t, condition) {
  while (!(await condition())) await setTimeout(5, null, { signal: t.signal })
}

/** Returns the response of a node that rejects a request. */
export const problem = (status, code) => Response.json({ status, code, detail: `because of ${code}` }, { status })

/** Returns a promise that rejects when a request is aborted, as for a node that hangs. */
export const hang = ({ signal }) =>
  new Promise((resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

/** Lets the wall clock jump, as after the machine was suspended. */
export function suspend(t, duration) {
  const { now } = Date
  t.mock.method(Date, 'now', () => now() + duration)
}

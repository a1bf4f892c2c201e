import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import * as doozer from 'doozer'
import { uri } from './helpers.js'

const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8')
const matches = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1])

// Each example is a program that must print what its comments say, and exit by itself.
describe('docs/javascript.md', { concurrency: true }, () => {
  const examples = matches(read('../../../docs/javascript.md'), /^```js\n(.*?)^```$/gms)
  assert.ok(examples.length > 0)
  // TestJavaScriptInBrowser runs the example for browsers.
  for (const [i, example] of examples.filter((code) => !code.includes('/doozer.js')).entries()) {
    it(`example ${i + 1}`, async ({ signal }) => {
      const prelude = example.includes('new Client') ? '' : `const store = new (await import('doozer')).Client()\n`
      const args = ['--input-type=module', '--eval', prelude + example]
      const options = { cwd: import.meta.dirname, env: { DOOZER_URI: uri }, signal }
      const { stdout } = await promisify(execFile)(process.execPath, args, options)
      assert.equal(stdout, matches(example, /\/\/ → (.*\n)/g).join(''))
    })
  }
})

// TypeScript checks the members of the classes, but not the list of exports.
it('doozer.d.ts declares every export', () => {
  assert.deepEqual(matches(read('../doozer.d.ts'), /^export class (\w+)/gm).sort(), Object.keys(doozer))
})

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import * as doozer from 'doozer'
import { examples, matches } from './guide.js'
import { uri } from './helpers.js'

const options = { cwd: import.meta.dirname, env: { DOOZER_URI: uri, DOOZERD: process.env.DOOZERD } }
const node = (args, signal) => promisify(execFile)(process.execPath, args, { ...options, signal })

// Each example is a program that must print what its comments say, and exit by itself.
describe('docs/javascript.md', { concurrency: true }, () => {
  assert.ok(examples.length > 0)
  for (const { name, code, output } of examples) {
    it(name, async ({ signal }) => {
      assert.equal((await node(['--input-type=module', '--eval', code], signal)).stdout, output)
    })
  }
})

it('doozer.js and doozer.cjs are current', ({ signal }) => node(['../bundle.js', '--check'], signal))

// TypeScript checks the members of the classes, but not the list of exports.
it('doozer.d.ts and doozer.cjs have every export', () => {
  const types = readFileSync(new URL('../doozer.d.ts', import.meta.url), 'utf8')
  assert.deepEqual(matches(types, /^export (?:class|const) (\w+)/gm).sort(), Object.keys(doozer))
  assert.deepEqual(Object.keys(createRequire(import.meta.url)('../doozer.cjs')).sort(), Object.keys(doozer))
})

// A throwaway node for the tests of programs. testing.d.cts documents the API.
// This is CommonJS, which both import and Jest can load.

'use strict'

const { spawn } = require('node:child_process')
const { once } = require('node:events')
const { mkdtempSync, readFileSync, rmSync, openSync, closeSync } = require('node:fs')
const { get } = require('node:http')
const { createServer } = require('node:net')
const { tmpdir } = require('node:os')
const { join } = require('node:path')
const { setTimeout } = require('node:timers/promises')

/** @import * as api from './testing.cjs' */

const START_TIMEOUT = 60_000 // only a broken program needs that many milliseconds
const START_ATTEMPTS = 5 // another program can take a free port before the node does

/** @type {Set<TestNode>} */
const nodes = new Set()
process.on('exit', () => nodes.forEach((node) => node.remove()))

class TestNode {
  #program
  #directory = mkdtempSync(join(tmpdir(), 'doozer-'))
  /** @type {{ child: import('node:child_process').ChildProcess, closed: Promise<unknown> } | undefined} */
  #running

  /**
   * @param {string} program
   * @param {string[]} addresses
   */
  constructor(program, [address, web]) {
    this.#program = program
    this.address = address
    this.url = `http://${web}`
    nodes.add(this)
  }

  async start() {
    if (!nodes.has(this)) throw new Error('the node is closed')
    if (this.#running) throw new Error('the node is already running')
    const log = join(this.#directory, 'log')
    const child = this.#spawn(log)
    try {
      await once(child, 'spawn').catch((cause) => {
        const hint = 'install doozer, or set DOOZERD to the path of doozerd'
        throw new Error(`can't run ${this.#program} (${cause.code}): ${hint}`, { cause })
      })
      const signal = AbortSignal.timeout(START_TIMEOUT)
      // Until the node has its ports, another program could respond there.
      while (!readFileSync(log, 'utf8').includes('msg=serving') || !(await isReady(this.url, signal))) {
        const hasExited = child.exitCode !== null || child.signalCode !== null
        if (hasExited || signal.aborted) throw new Error(`doozerd did not start: ${readFileSync(log, 'utf8')}`)
        await setTimeout(5)
      }
    } catch (error) {
      await this.stop()
      throw error
    }
    child.unref() // a node that is never closed must not keep the tests running
  }

  /** @param {string} log */
  #spawn(log) {
    const flags = [`--data-dir=${this.#directory}/data`, `--listen=${this.address}`, `--web=${new URL(this.url).host}`]
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('DOOZERD_')))
    const out = openSync(log, 'w')
    try {
      const child = spawn(this.#program, flags, { env, stdio: ['ignore', out, out] })
      this.#running = { child, closed: new Promise((resolve) => child.once('close', resolve)) }
      return child
    } finally {
      closeSync(out)
    }
  }

  async stop() {
    this.#running?.child.ref()
    this.#running?.child.kill('SIGKILL')
    await this.#running?.closed
    this.#running = undefined
  }

  pause() {
    this.#running?.child.kill('SIGSTOP')
  }

  resume() {
    this.#running?.child.kill('SIGCONT')
  }

  /** Like `close`, for an exit, which can't wait. */
  remove() {
    nodes.delete(this)
    this.#running?.child.kill('SIGKILL')
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 })
  }

  async close() {
    await this.stop()
    this.remove()
  }

  [Symbol.asyncDispose]() {
    return this.close()
  }
}

/**
 * @param {string} url
 * @param {AbortSignal} signal
 */
const isReady = (url, signal) =>
  new Promise((resolve) => {
    const request = get(`${url}/readyz`, { agent: false, signal }, (response) =>
      resolve(response.resume().statusCode === 200),
    )
    request.on('error', () => resolve(false))
  })

async function freeAddresses() {
  const servers = [0, 1].map(() => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const addresses = servers.map((server) => `127.0.0.1:${Object(server.address()).port}`)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return addresses
}

/** @type {typeof api.startNode} */
async function startNode(program = process.env.DOOZERD || 'doozerd') {
  if (typeof program !== 'string') throw new TypeError(`expected the path of doozerd, not ${typeof program}`)
  for (let attempt = 1; ; attempt++) {
    const node = new TestNode(program, await freeAddresses())
    try {
      await node.start()
      return node
    } catch (error) {
      node.remove()
      if (attempt === START_ATTEMPTS || !/in use/.test(String(error))) throw error
    }
  }
}

module.exports = { startNode }

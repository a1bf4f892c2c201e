// Watches.

import { checkString } from './arguments.js'
import { errorFromProblem, RetryableError, UnavailableError } from './errors.js'
import { sameFile, StoredFile } from './file.js'
import { Deadline, throwIfAborted } from './time.js'

/** @import * as api from '../doozer.js' */
/** @import { Signals } from './time.js' */
/** @import { Transport } from './transport.js' */

const WATCH_PROGRESS = 1000 // how often a node confirms that a watch is alive
const WATCH_SILENCE = 3000 // then the watch moves to the next node

/**
 * Parses server-sent events as doozer writes them.
 * @param {AsyncIterable<Uint8Array>} chunks
 */
async function* parseEvents(chunks) {
  const streamDecoder = new TextDecoder()
  /** @type {Record<string, string>} */
  let fields = {}
  let partial = ''
  for await (const chunk of chunks) {
    const lines = streamDecoder.decode(chunk, { stream: true }).split('\n')
    lines[0] = partial + lines[0]
    partial = lines.pop() ?? ''
    for (const line of lines) {
      const colon = line.indexOf(':')
      if (colon >= 0) {
        fields[line.slice(0, colon)] = line.slice(colon + 1).trim()
        continue
      }
      if (fields.data) yield { id: fields.id, type: fields.event ?? 'changes', data: JSON.parse(fields.data) }
      fields = {}
    }
  }
}

/**
 * Yields the events of a watch, and resumes it on another node after a failure. It gives up at the timeout only if it
 * has not begun.
 * @param {Transport} transport
 * @param {string} glob
 * @param {Signals} signals
 * @param {(error: unknown) => void} report
 */
export async function* watchEvents(transport, glob, signals, report) {
  const query = { glob: checkString(glob, 'glob'), snapshot: true, store: true, progress_ms: WATCH_PROGRESS }
  const retrier = transport.retrier(WATCH_SILENCE)
  let lastId = ''
  let outage = new Deadline(transport.timeout)
  for (;;) {
    throwIfAborted(signals)
    try {
      /** @type {Record<string, string>} */
      const headers = lastId ? { 'last-event-id': lastId } : {}
      const response = await retrier.attempt({ route: '/v1/watch', query, headers, signals })
      for await (const event of parseEvents(response.chunks)) {
        if (event.type === 'problem') throw errorFromProblem(event.data)
        throwIfAborted(signals)
        yield event
        lastId = event.id ?? lastId
        outage = new Deadline(transport.timeout)
        retrier.reset()
      }
      throw new RetryableError('the node ended the watch', {})
    } catch (error) {
      await retrier.recover(error, signals)
      if (!outage.passed) continue
      if (!lastId) throw retrier.unavailable()
      const cause = retrier.unavailable()
      report(new UnavailableError(`the watch of ${glob} is out of date until a node responds`, { cause }))
      outage = new Deadline(Infinity)
    }
  }
}

/**
 * Applies the events of a watch to files, and yields what each has changed.
 * @param {ReturnType<typeof watchEvents>} events
 * @param {Map<string, StoredFile>} files
 */
export async function* applyEvents(events, files) {
  /** @type {Map<string, StoredFile>} */
  let incoming = new Map()
  let isFirst = true
  for await (const { type, data } of events) {
    /** @type {Map<string, StoredFile | undefined>} */
    const changes = new Map()
    if (type === 'changes') {
      for (const change of data.changes)
        changes.set(change.path, change.kind === 'del' ? undefined : StoredFile.from(change))
    } else if (type === 'snapshot') {
      if (data.first) incoming = new Map()
      for (const file of data.files) incoming.set(file.path, StoredFile.from(file))
      if (!data.last) continue
      // A later snapshot stands for changes that the history no longer has.
      for (const path of new Set([...files.keys(), ...incoming.keys()])) {
        if (!sameFile(files.get(path), incoming.get(path))) changes.set(path, incoming.get(path))
      }
      incoming = new Map()
    } else {
      continue
    }
    for (const [path, file] of changes) file ? files.set(path, file) : files.delete(path)
    if (changes.size > 0 || isFirst) yield { rev: Number(data.rev), changed: [...changes.keys()] }
    isFirst = false
  }
}

/**
 * @extends {Map<string, StoredFile>}
 * @implements {api.LiveFiles}
 */
export class LiveFiles extends Map {
  #controller

  /** @param {AbortController} controller */
  constructor(controller) {
    super()
    this.#controller = controller
  }

  close() {
    this.#controller.abort()
  }

  [Symbol.dispose]() {
    this.close()
  }
}

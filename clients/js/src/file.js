// Files and their values.

import { classOf } from './runtime.js'

/** @import * as api from '../doozer.js' */

export const encoder = new TextEncoder()
export const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** @typedef {{ created?: number, version?: number }} Counts */
/** @typedef {{ path: string, rev: number, value?: string, value_base64?: string } & Counts} FileJSON */

/** @implements {api.StoredFile} */
export class StoredFile {
  /**
   * @param {string} path
   * @param {number} rev
   * @param {Uint8Array} value
   * @param {Counts} counts
   */
  constructor(path, rev, value, { created = 0, version = 0 }) {
    this.path = path
    this.rev = rev
    this.value = value
    this.created = created
    this.version = version
  }

  /** @param {FileJSON} json */
  static from({ path, rev, value, value_base64: base64, created, version }) {
    const bytes = base64 ? Uint8Array.fromBase64(base64) : encoder.encode(value)
    return new StoredFile(path, rev, bytes, { created, version })
  }

  get text() {
    try {
      return decoder.decode(this.value)
    } catch (cause) {
      throw new TypeError(`${this.path} is not UTF-8: use its value instead of its text`, { cause })
    }
  }

  json() {
    return JSON.parse(this.text.replace(/^\ufeff/, ''))
  }

  toString() {
    return this.text
  }
}

/**
 * @param {StoredFile | undefined} a
 * @param {StoredFile | undefined} b
 */
export const sameFile = (a, b) =>
  a && b && a.rev === b.rev && a.value.length === b.value.length && a.value.every((byte, i) => byte === b.value[i])

/**
 * Returns a copy of the bytes to store.
 * @param {unknown} value
 * @returns {Uint8Array<ArrayBuffer>}
 */
export function toBytes(value) {
  if (value instanceof StoredFile) return toBytes(value.value)
  if (classOf(value) === 'ArrayBuffer') return new Uint8Array(Object(value)).slice()
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice()
  if (typeof value === 'string' || typeof value === 'bigint') return encoder.encode(String(value))
  // JSON.stringify would turn these into null, {} or nothing.
  const type = typeof value === 'number' ? String(value) : classOf(value)
  const json = JSON.stringify(value)
  if (json === undefined || (json === 'null' && value !== null) || (json === '{}' && type !== 'Object')) {
    throw new TypeError(`can't store ${type}: use a string, bytes, or a value that JSON can represent`)
  }
  return encoder.encode(json)
}

// Decodes the files of the service registry, by the rules of the Go package internal/format/instance.

/** @import { Instance } from '../types/records.js' */

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const plainAddress = /^([\p{L}\p{M}\p{N}\-._~:/?=@%+,[\]]|&[a-z]\w*=)+$/u
const resemblance = /\baddr(ess)?\W*[:=]|"v"\s*:|^[\w.:[\]-]+:\d+\s*$/i
// Go rejects 1.0 as a version, which JSON.parse can't distinguish from 1.
const fractionalVersion = /"v"\s*:\s*1[.e]/i

/**
 * instanceOf returns the instance in a file, or null if the file doesn't look like one.
 * @param {Uint8Array} [bytes]
 * @returns {Instance | null}
 */
export function instanceOf(bytes) {
  const text = decoder.decode(bytes)
  const instance = decode(text)
  return !instance.problem || resemblance.test(text.replaceAll('\0', '')) ? instance : null
}

/** @param {string} text @returns {Instance} */
function decode(text) {
  if (text.startsWith('\ufeff')) return { problem: 'it begins with a byte-order mark' }
  const fields = fieldsOf(text)
  if (!fields) return { problem: 'it is not valid JSON' }
  const addr = typeof fields.addr === 'string' ? fields.addr : ''
  const meta = fields.meta ?? {}
  if (fields.v !== 1 || fractionalVersion.test(text)) return { addr, problem: 'it is not an object with "v":1' }
  if (!addr) return { problem: 'it has no address in "addr"' }
  if (!plainAddress.test(addr)) return { addr, problem: 'the address has spaces or markup' }
  if (!isMeta(meta)) return { addr, problem: '"meta" is not an object of strings' }
  return { addr, meta }
}

/**
 * fieldsOf returns the fields of a JSON object, or null for invalid JSON. Their names are in lower
 * case, since Go ignores the case.
 * @param {string} text
 * @returns {Record<string, unknown> | null}
 */
function fieldsOf(text) {
  try {
    return Object.fromEntries(Object.entries(JSON.parse(text) ?? {}).map(([key, value]) => [key.toLowerCase(), value]))
  } catch {
    return null
  }
}

/** @param {{}} meta @returns {meta is Record<string, string | null>} */
function isMeta(meta) {
  if (typeof meta !== 'object' || Array.isArray(meta)) return false
  return Object.values(meta).every((value) => value === null || typeof value === 'string')
}

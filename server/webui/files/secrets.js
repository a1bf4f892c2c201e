// The guess at which values should not appear on a shared screen unless the user opens them.

import { textOf } from './bytes.js'
import { h, prose } from './dom.js'
import { spoken } from './etcd.js'

/** @import { Bytes } from '../types/api.js' */

// secret matches the paths, keys and lines of secrets.
const secret = new RegExp(
  [
    /secret|passw|passphrase|token|credential|private|authorization|bearer/,
    /(?<!by|com|proxy_)pass(?![a-z])|pwd|masterauth/,
    /(api|access)[-_]?key|[-_/.]key\b|\/keys\/|key["']?\s?[:=]|\.pem$/,
    /:\/\/[^\s/:@]*:[^\s@]+@/, // a URL with a password
    /:\/\/[^\s/:@]*:(?!\d+\s)[^\n/@]{1,256}@/, // the same with a space, but not a port before other text
    /(?<!mailto):(?!\/\/)[^\s@"']{1,256}@(?!sha256:)/, // another address, such as ann:pw@tcp(db)
    /:\/\/([^\s/:@]{20,}|(?=[^\s/:@]{0,20}\d)[^\s/:@]{10,})@/, // a token in place of a URL's user
    /[?&;](pw|auth|jwt|sig|signature|code)=/, // or in its query
    /\/\/hooks\.slack\.com\/|\/webhook(s|b2)\/[\w@-]+\/|\/bot\d+:/, // or in the path of a webhook
  ]
    .map((part) => part.source)
    .join('|'),
  'i',
)

// harmless matches the values that are no secret under any name.
const harmless = /^(on|off|true|false|exit status \d+|signal: [a-z ]+)$/i

/**
 * isSecret reports whether to hide all of the values, because one of them may have a secret. They are
 * versions or parts of the thing that has the given path or name. Missing ones don't count.
 * @param {string} name
 * @param {...(Bytes | string | undefined)} values
 */
export function isSecret(name, ...values) {
  const texts = values
    .filter((value) => value !== undefined)
    .map((value) => (typeof value === 'string' ? value : (textOf(value) ?? '')).trimEnd())
  /** @param {RegExp} pattern */
  const allMatch = (pattern) => texts.length > 0 && texts.every((text) => pattern.test(text))
  if (allMatch(harmless)) return false
  const words = allMatch(/^\d{1,9}$/) ? spoken(name).replace(/tokens/gi, '') : spoken(name) // a number of tokens
  return secret.test(words) || texts.some((text) => secret.test(text))
}

// masked shows a text of the thing with the given name, unless it or a related value may be a secret.
/** @param {string} name @param {string} text @param {...string} related */
export const masked = (name, text, ...related) =>
  text && (isSecret(name, text, ...related) ? h('span.dim', null, 'value hidden') : prose(text, 'bdi.mono'))

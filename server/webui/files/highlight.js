// Syntax highlighting for JSON, and for YAML and other files with one setting per line.

import { lines } from './diff.js'
import { h } from './dom.js'
import { spoken } from './etcd.js'
import { must } from './narrow.js'

// Larger texts are not highlighted, because each line is an element.
const most = { chars: 100000, lines: 3000 }

const quoted = String.raw`"(?:[^"\\\n]|\\.)*"`
const literal = String.raw`-?\d[\w.+-]*|true|false|null`
const json = new RegExp(String.raw`(?<key>${quoted}(?=\s*:))|(?<string>${quoted})|(?<word>${literal})`, 'g')
const yaml = new RegExp(
  [
    String.raw`(?<comment>(?<=^|\s)#.*)`,
    String.raw`(?<key>(?=[\w"[])(?<=^[ \t-]{0,80})(?:(?:[\w./-]+|${quoted})(?=:\s|:$| ?=)|\[[\w. -]+\](?=\s*$)))`,
    String.raw`(?<string>(?<!\w)(?:${quoted}|'[^'\n]*'))`,
    String.raw`(?<word>(?<=[:=,[-] |[=[])(?:${literal}|yes|no|on|off|~)(?=\s*(?:$|[,\]}]| #)))`,
  ].join('|'),
  'g',
)

/** @param {string} path @param {string} text */
function syntaxOf(path, text) {
  if (/\.json$/i.test(path) || /^\s*(\{|\[\s*[[{"\d\]])/.test(text)) return json
  return /\.(ya?ml|toml|ini|conf|env)$/i.test(path) || /^[ \t-]{0,80}[\w./-]{1,80}(:\s| ?=)/m.test(text) ? yaml : null
}

// highlight returns an element for each line of text, or null if the text is too
// large. A line's key is its text, so that it stays in place when others change.
/** @param {string} path @param {string} text */
export function highlight(path, text) {
  const all = text.length <= most.chars && lines(text)
  if (!all || all.length > most.lines) return null
  const syntax = syntaxOf(spoken(path), text)
  return all.map((line) => h('span.line', { 'data-key': line }, syntax ? tokens(line, syntax) : line))
}

/** @param {string} line @param {RegExp} syntax */
function tokens(line, syntax) {
  const parts = []
  let end = 0
  for (const match of line.matchAll(syntax)) {
    const groups = must(match.groups)
    const kind = Object.keys(groups).find((group) => groups[group])
    parts.push(line.slice(end, match.index), h(`span.${kind}`, null, match[0]))
    end = match.index + match[0].length
  }
  return [parts, line.slice(end)]
}

// The sections that the lines of a comparison are in. A section begins with a header such as [prod],
// or with a line under which others are indented.

/** @import { DiffLine } from './diff.js' */

const header = /^\[[^,]+\]\s*([#;].*\s*)?$/
const headerDepth = -1

// depthOf returns how deep a line is nested, or null for an empty line or a comment. An item of a
// YAML list is deeper than a key in the same column.
/** @param {string} text */
function depthOf(text) {
  if (/^\s*($|[#;]|\/\/)/.test(text)) return null
  return header.test(text) ? headerDepth : text.search(/\S/) + Number(/^\s*-\s/.test(text))
}

// parentsIn returns the index of each line's parent in one of the two texts, or -1.
/** @param {DiffLine[]} lines @param {string} side '-' or '+' */
function parentsIn(lines, side) {
  const parents = new Int32Array(lines.length)
  /** @type {{ index: number, depth: number }[]} */
  const open = []
  lines.forEach(({ op, text }, index) => {
    if (op !== ' ' && op !== side) return
    const depth = depthOf(text)
    if (depth !== null) open.length = open.findLastIndex((line) => line.depth < depth) + 1
    parents[index] = open.at(-1)?.index ?? -1
    if (depth !== null) open.push({ index, depth })
  })
  return parents
}

// sectionsOf returns a function that lists the indexes of all parents of a changed line.
/** @param {DiffLine[]} lines */
export function sectionsOf(lines) {
  const [before, after] = ['-', '+'].map((side) => parentsIn(lines, side))
  /** @param {number} index */
  return (index) => {
    const parents = lines[index].op === '-' ? before : after
    const found = []
    for (let i = parents[index]; i >= 0; i = parents[i]) found.push(i)
    return found
  }
}

// beginsSection reports whether the line at an index is a header, or has lines indented under it.
/** @param {DiffLine[]} lines @param {number} index */
export function beginsSection(lines, index) {
  const depth = depthOf(lines[index].text)
  const next = lines.find(({ text }, i) => i > index && depthOf(text) !== null)
  return depth === headerDepth || (depth !== null && (depthOf(next?.text ?? '') ?? depth) > depth)
}

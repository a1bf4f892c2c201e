// A line-by-line comparison of two texts (Myers: An O(ND) difference algorithm,
// 1986).

/** @typedef {{ op: string, text: string }} DiffLine */

// maxEdits limits time and memory. If there are more edits, the whole differing
// part is shown as replaced.
const maxEdits = 1500

// diff returns [{op, text}], where op is ' ', '-' or '+'. split cuts a text into the
// parts that are compared.
/** @param {string} before @param {string} after @returns {DiffLine[]} */
export function diff(before, after, split = lines) {
  const a = split(before)
  const b = split(after)
  let head = 0
  while (head < a.length && head < b.length && a[head] === b[head]) head++
  let tail = 0
  while (tail < a.length - head && tail < b.length - head && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail++
  const middle = edits(a.slice(head, a.length - tail), b.slice(head, b.length - tail))
  /** @param {string} text */
  const same = (text) => ({ op: ' ', text })
  return [...a.slice(0, head).map(same), ...middle, ...a.slice(a.length - tail).map(same)]
}

// pairwise compares each line with the line of the same number, or returns null if one text has
// more lines. If two values have changed places, diff may instead move the line between them.
/** @param {string} before @param {string} after @returns {DiffLine[] | null} */
export function pairwise(before, after) {
  const [a, b] = [lines(before), lines(after)]
  if (a.length !== b.length) return null
  return a.flatMap((text, i) =>
    text === b[i]
      ? { op: ' ', text }
      : [
          { op: '-', text },
          { op: '+', text: b[i] },
        ],
  )
}

// lines keeps the newline of each line, so that a missing last newline counts as a
// difference.
/** @param {string} text @returns {string[]} */
export const lines = (text) => text.match(/[^\n]*\n|[^\n]+$/g) ?? []

/** @param {string[]} a @param {string[]} b */
function edits(a, b) {
  const trace = a.length && b.length ? search(a, b) : null
  if (!trace) return [...a.map((text) => ({ op: '-', text })), ...b.map((text) => ({ op: '+', text }))]
  return walkBack(a, b, trace)
}

// search returns how far each diagonal got before each number of edits, or null if
// there are too many edits. Diagonal k is at trace[d][k + d + 1].
/** @param {string[]} a @param {string[]} b */
function search(a, b) {
  const most = Math.min(a.length + b.length, maxEdits)
  const furthest = new Int32Array(2 * most + 3)
  const zero = most + 1
  const trace = []
  for (let d = 0; d <= most; d++) {
    const before = furthest.slice(zero - d - 1, zero + d + 2)
    trace.push(before)
    for (let k = -d; k <= d; k += 2) {
      let x = down(before, k, d) ? before[k + d + 2] : before[k + d] + 1
      while (x < a.length && x - k < b.length && a[x] === b[x - k]) x++
      furthest[zero + k] = x
      if (x >= a.length && x - k >= b.length) return trace
    }
  }
  return null
}

/** @param {Int32Array} before @param {number} k @param {number} d */
const down = (before, k, d) => k === -d || (k !== d && before[k + d] < before[k + d + 2])

/** @param {string[]} a @param {string[]} b @param {Int32Array[]} trace */
function walkBack(a, b, trace) {
  const result = []
  let x = a.length
  let y = b.length
  for (let d = trace.length - 1; d >= 0; d--) {
    const k = x - y
    const from = down(trace[d], k, d) ? k + 1 : k - 1
    const px = trace[d][from + d + 1]
    const py = px - from
    while (x > px && y > py && x > 0 && y > 0) {
      result.push({ op: ' ', text: a[--x] })
      y--
    }
    if (d === 0) break
    result.push(x === px ? { op: '+', text: b[--y] } : { op: '-', text: a[--x] })
  }
  return result.reverse()
}

const longestWord = 40 // characters; a longer one is compared by its characters
const wordStart = new RegExp(`(?<![\\p{L}\\p{M}\\p{N}_])[\\p{L}\\p{M}\\p{N}_]{1,${longestWord}}$`, 'u')
const wordEnd = new RegExp(`^[\\p{L}\\p{M}\\p{N}_]{1,${longestWord}}(?![\\p{L}\\p{M}\\p{N}_])`, 'u')
const letter = /[\p{L}\p{M}\p{N}_]/u

// middleOf returns how many characters two lines share at the start and at the end. It divides no word.
/** @param {string} a @param {string} b */
export function middleOf(a, b) {
  let head = 0
  while (head < a.length && head < b.length && a[head] === b[head]) head++
  if (/[\ud800-\udbff]/.test(a[head - 1] ?? '')) head--
  if (letter.test(a.charAt(head) + b.charAt(head)))
    head -= wordStart.exec(a.slice(Math.max(0, head - longestWord - 1), head))?.[0].length ?? 0
  let tail = 0
  while (tail < a.length - head && tail < b.length - head && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail++
  if (letter.test(a.charAt(a.length - tail - 1) + b.charAt(b.length - tail - 1)))
    tail -= wordEnd.exec(a.slice(a.length - tail))?.[0].length ?? 0
  return { head, tail }
}

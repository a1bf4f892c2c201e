// Globs with the same meaning as in the store: ? matches one character of a name, *
// any characters in a name, and ** any characters.

// matcher returns a function that reports whether a path matches. For any glob, its
// time is at most proportional to the product of both lengths.
/** @param {string} glob @returns {(path: string) => boolean} */
export function matcher(glob) {
  const parts = parse(glob)
  return (path) => placesAfter(parts, path).has(parts.length)
}

// globsBelow returns globs that together match exactly those files below dir that glob matches.
/** @param {string} dir @param {string} glob */
export function globsBelow(dir, glob) {
  const parts = parse(glob)
  const prefix = dir === '/' ? dir : `${dir}/`
  const places = placesAfter(parts, prefix)
  const implied = (/** @type {number} */ i) => places.has(i - 1) && parts[i - 1][0] === '*'
  return [...places].filter((i) => i < parts.length && !implied(i)).map((i) => prefix + parts.slice(i).join(''))
}

// placesAfter returns the positions in a glob at which a match can continue after text.
/** @param {string[]} parts @param {string} text */
function placesAfter(parts, text) {
  /** @type {Set<number>} */
  let places = new Set()
  enter(parts, 0, places)
  for (const c of text) {
    /** @type {Set<number>} */
    const next = new Set()
    for (const i of places) step(parts, i, c, next)
    places = next
    if (!places.size) break
  }
  return places
}

/** @param {string} text */
export const isGlob = (text) => /[*?]/.test(text)

/** @param {string} glob */
function parse(glob) {
  return (glob.match(/\*+|[^*]/gu) ?? []).map((part) => (part.length > 1 && part[0] === '*' ? '**' : part))
}

// enter adds position i. It also adds the positions after wildcards that can match
// the empty string.
/** @param {string[]} parts @param {number} i @param {Set<number>} places */
function enter(parts, i, places) {
  places.add(i)
  if (parts[i] === '*' || parts[i] === '**') enter(parts, i + 1, places)
}

/** @param {string[]} parts @param {number} i @param {string} c @param {Set<number>} next */
function step(parts, i, c, next) {
  const part = parts[i]
  if (part === '**' || (part === '*' && c !== '/')) enter(parts, i, next)
  else if (part === c || (part === '?' && c !== '/')) enter(parts, i + 1, next)
}

// globOf returns the glob for a search. A text with a wildcard is a glob, a path
// finds all paths that start with it, and any other text finds all paths that
// contain it.
/** @param {string} text */
export function globOf(text) {
  text = text.trim()
  if (text === '') return ''
  if (!text.startsWith('/')) return isGlob(text) ? `/**${text}` : `/**${text}**`
  return isGlob(text) ? text : `${text}**`
}

const byFrequency = 'etaoinsrcldpmuhgfbvwykxjqz'

// anyCase returns up to eight globs. Together they match all paths that glob matches
// if case is ignored, and some more. Globs can't ignore case, so the three rarest
// letters appear in all combinations of cases, and the other letters become "?".
/** @param {string} glob */
export function anyCase(glob) {
  const chars = [...glob].map((c) =>
    [...new Set([c, c.toLowerCase(), c.toUpperCase()])].filter((form) => [...form].length === 1),
  )
  /** @param {number} i */
  const rarity = (i) => byFrequency.indexOf(chars[i][0].toLowerCase()) >>> 0 // other alphabets count as rare
  const rarest = [...chars.keys()]
    .filter((i) => chars[i].length === 2)
    .sort((a, b) => rarity(b) - rarity(a))
    .slice(0, 3)
  return chars.reduce(
    (globs, forms, i) =>
      (forms.length === 1 || rarest.includes(i) ? forms : ['?']).flatMap((c) => globs.map((g) => g + c)),
    [''],
  )
}

// Paths as people read them. The file of an etcd key appears as that key, with a mark that
// distinguishes it from a file of the same name.

import { h, name } from './dom.js'
import { inEtcd, keyOf, prefixOf } from './etcd.js'
import { base, parent } from './format.js'
import { link } from './place.js'

/** @param {string} path @param {boolean} [dir] */
const keyOrPrefix = (path, dir) => (dir ? prefixOf(path) : keyOf(path))

/** @param {string} text @param {string} path */
const marked = (text, path) => h('span.etcd', { title: path }, name(text))

// pathName shows a whole path. dir reports whether it is a directory.
/** @param {string} path */
export function pathName(path, dir = false) {
  const key = keyOrPrefix(path, dir)
  return key ? marked(key, path) : name(path)
}

// pathText is like pathName, for places that can have only text.
/** @param {string} path @param {boolean} [dir] */
export const pathText = (path, dir) => pathName(path, dir).textContent

// nameBelow shows the path of a file without the directory dir.
/** @param {string} dir @param {string} path */
export function nameBelow(dir, path) {
  const key = keyOf(path)
  if (dir === '/') return pathName(path)
  if (!key) return name(path.slice(dir.length + 1))
  return name(key.slice(prefixOf(unfolded(dir)).length) || key)
}

// unfolded returns the nearest directory that ends at a slash of its keys.
/** @param {string} dir */
function unfolded(dir) {
  while (dir.endsWith('%')) dir = parent(dir)
  return dir
}

// lastPart returns what a file or directory adds to the prefix of the directory above it.
/** @param {string} path @param {boolean} [dir] */
const lastPart = (path, dir) => keyOrPrefix(path, dir).slice(prefixOf(unfolded(parent(path))).length)

// baseName shows the last name of a path.
/** @param {string} path @param {boolean} [dir] */
export function baseName(path, dir) {
  if (dir && path === '/etcd/%') return h('span.dim', null, 'keys without a leading slash')
  if (!keyOrPrefix(path, dir)) return name(base(path))
  const part = lastPart(path, dir)
  return dir ? name(part.replace(/\/$/, '')) : marked(part || keyOf(path), path)
}

// crumbs shows a path with a link to each directory above it.
/** @param {string} path @param {boolean} [dir] */
export function crumbs(path, dir) {
  if (keyOrPrefix(path, dir)) return keyCrumbs(path, dir)
  const parts = path.split('/').slice(1)
  return parts.map((part, i) => [
    h('span.slash', null, '/'),
    i === parts.length - 1
      ? name(part)
      : h('a', { href: link({ path: `/${parts.slice(0, i + 1).join('/')}` }) }, name(part)),
  ])
}

/** @param {string} path @param {boolean} [dir] */
function keyCrumbs(path, dir) {
  const parts = [name(lastPart(path, dir))]
  for (let above = unfolded(parent(path)); inEtcd(above); above = unfolded(parent(above))) {
    parts.unshift(h('a', { href: link({ path: above }) }, name(lastPart(above, true))))
  }
  return h('span.etcd', { title: path }, parts)
}

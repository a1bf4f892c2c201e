// Functions that create and update elements. Only this module adds stored names and
// values to the document. It adds them as text nodes and attribute values, and never
// parses them as markup.

import { must } from './narrow.js'

/** @import { Child, ElementOf, Props } from '../types/elements.js' */

const svg = 'http://www.w3.org/2000/svg'
/** @type {WeakMap<Element, Record<string, unknown>>} */
const listeners = new WeakMap() // the listeners of an element by name, such as onclick

// h creates an element. spec is a tag with classes, such as "button.quiet". props
// contains attributes, and listeners if the name starts with "on". Attributes and
// children that are false, null or undefined are omitted.
/** @template {string} Spec @param {Spec} spec @param {Props | null} [props] @param {...Child} children */
export function h(spec, props, ...children) {
  const [tag, ...classes] = spec.split('.')
  const element = document.createElement(tag || 'div')
  if (classes.length) element.className = classes.join(' ')
  for (const [name, value] of Object.entries(props ?? {})) {
    if (present(value)) set(element, name, value)
  }
  for (const node of nodesOf(children)) element.append(node)
  return /** @type {ElementOf<Spec>} */ (element)
}

/** @param {unknown} child */
const present = (child) => child !== false && child !== null && child !== undefined

/** @param {unknown[]} children */
const nodesOf = (children) =>
  children
    .flat(Infinity)
    .filter((child) => present(child) && child !== '')
    .map((child) => (child instanceof Node ? child : new Text(String(child))))

/** @param {Element} element @param {string} name @param {unknown} value */
function set(element, name, value) {
  const isField = element instanceof HTMLInputElement || element instanceof HTMLTextAreaElement
  if (name.startsWith('on')) {
    const fn = /** @type {EventListener} */ (value)
    /** @type {EventListener} */
    const listener = (e) => void fn(e) // a result of false would cancel the event
    Reflect.set(element, name, listener)
    listeners.set(element, { ...listeners.get(element), [name]: value })
  } else if (name === 'value' && isField) element.value = String(value)
  else if (name === 'style' && element instanceof HTMLElement)
    element.style.cssText = String(value) // the page's policy forbids the attribute
  else element.setAttribute(name, value === true ? '' : String(value))
}

// query returns the first element that matches a selector for HTML elements.
/** @param {string} selector @param {ParentNode} root @returns {HTMLElement | null} */
export const query = (selector, root = document) => root.querySelector(selector)

// closest is like query, but searches from the target of an event upwards.
/** @param {Event} e @param {string} selector @returns {HTMLElement | null} */
export const closest = (e, selector) => (e.target instanceof Element ? e.target.closest(selector) : null)

// icon returns one of the drawings from the end of index.html.
/** @param {string} name */
export function icon(name) {
  const element = document.createElementNS(svg, 'svg')
  const use = document.createElementNS(svg, 'use')
  element.setAttribute('class', 'icon')
  element.setAttribute('aria-hidden', 'true')
  use.setAttribute('href', `#i-${name}`)
  element.append(use)
  return element
}

// fill replaces the children of element.
/** @param {Element} element @param {...Child} children */
export function fill(element, ...children) {
  element.replaceChildren(...nodesOf(children))
  return element
}

// patch gives element the same content as fill, but keeps the existing nodes where
// it can. Readers therefore keep their selection, focus and scroll position. A node
// is reused for a new one with the same tag and the same data-key or first class.
// The new one is then discarded, so listeners must not refer to it.
/** @param {Element} element @param {...Child} children */
export function patch(element, ...children) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map()
  for (const node of [...element.childNodes].reverse()) {
    if (!unused.has(keyOf(node))) unused.set(keyOf(node), [])
    must(unused.get(keyOf(node))).push(node)
  }
  const nodes = nodesOf(children).map((node) => update(unused.get(keyOf(node))?.pop(), node))
  for (const node of [...unused.values()].flat()) node.remove()
  // A node loses the focus when it is moved, so the others move around it.
  const focused = nodes.find((node) => node.parentNode === element && node.contains(document.activeElement))
  let next = element.firstChild
  for (const node of nodes) {
    if (node === next || node === focused) next = node.nextSibling
    else element.insertBefore(node, next)
  }
  return element
}

/** @param {Node} node */
const keyOf = (node) =>
  node instanceof Element ? `${node.nodeName} ${node.getAttribute('data-key') ?? node.classList[0]}` : node.nodeName

/** @param {Node | undefined} old @param {Node} node @returns {Node} */
function update(old, node) {
  if (!old || old === node) return node
  if (!(old instanceof Element && node instanceof Element)) {
    if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue
    return old
  }
  if (old.matches('.remedy details[open]')) node.setAttribute('open', '') // the reader has opened it
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name)
  for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) set(old, name, value)
  for (const name in listeners.get(old)) Reflect.set(old, name, null)
  listeners.delete(old)
  for (const [name, fn] of Object.entries(listeners.get(node) ?? {})) set(old, name, fn)
  if (old instanceof HTMLInputElement) old.checked = node.hasAttribute('checked')
  const value = node instanceof HTMLSelectElement ? node.value : ''
  patch(old, [...node.childNodes])
  if (old instanceof HTMLSelectElement) old.value = value
  return old
}

// prose wraps user text within a sentence, so that its writing direction does not
// affect the rest.
/** @param {unknown} text */
export const prose = (text, spec = 'bdi') => h(spec, { dir: 'auto' }, String(text))

// unseen matches characters that a reader would miss: spaces at the start or end of a
// name, repeated and unusual spaces, and characters without a shape. Emoji use two of
// the latter.
const unseen =
  /((?<=^|[ /]) | (?=$|[ /])|(?! |(?<=\p{Extended_Pictographic}\ufe0f?)(?:\u200d|\ufe0f))[\p{Z}\p{Cc}\p{Cf}\p{Cs}\p{Default_Ignorable_Code_Point}])/u

// name is like prose, but for names and paths. Names that differ look different:
// unseen characters, and accents that are stored apart from their letter, appear as
// signs.
/** @param {unknown} value */
export function name(value, spec = 'bdi') {
  const text = String(value)
  const pattern = text === text.normalize() ? unseen : new RegExp(`(${unseen.source.slice(1, -1)}|\\p{M})`, 'u')
  return h(
    spec,
    { dir: 'auto' },
    text.split(pattern).map((part, i) => (i % 2 ? sign(part) : part)),
  )
}

// sign shows a character by its number. A lone surrogate is a byte of a binary etcd key.
/** @param {string} c */
function sign(c) {
  if (/\p{Cs}/u.test(c)) return h('span.unseen', { title: 'a byte' }, `\\x${c.charCodeAt(0).toString(16).slice(2)}`)
  const code = `U+${must(c.codePointAt(0)).toString(16).toUpperCase().padStart(4, '0')}`
  return h('span.unseen', { title: c === ' ' ? 'a space' : `the character ${code}` }, c === ' ' ? '␣' : code)
}

// tail shows the element of a path. If there is not enough room, the end stays visible.
/** @param {Child} path @param {string} spec */
export const tail = (path, spec) => h(`${spec}.tail`, null, path)

// soon returns a function that schedules draw for the next frame. Several calls
// cause a single draw.
/** @param {() => void} draw */
export const soon = (draw) => once(requestAnimationFrame, draw)

// paced returns a function that calls fn after ms milliseconds. Further calls in
// the meantime have no effect.
/** @param {number} ms @param {() => void} fn */
export const paced = (ms, fn) => once((run) => setTimeout(run, ms), fn)

/** @param {(run: () => void) => void} schedule @param {() => void} fn */
function once(schedule, fn) {
  let pending = false
  return () => {
    if (pending) return
    pending = true
    schedule(() => {
      pending = false
      fn()
    })
  }
}

// late returns a function that calls fn after ms milliseconds without another call.
/**
 * @template {unknown[]} Args
 * @param {number} ms
 * @param {(...args: Args) => void} fn
 * @returns {(...args: Args) => void}
 */
export function late(ms, fn) {
  let timer = 0
  return (...args) => {
    clearTimeout(timer)
    timer = setTimeout(fn, ms, ...args)
  }
}

// What differs between Node.js, browsers and test runners.

// Bundlers and browsers don't see modules that are loaded in this way.
export const nodejs = typeof globalThis.process?.getBuiltinModule === 'function' ? globalThis.process : undefined

/**
 * Returns the name of a value's built-in class, such as Map. Unlike `instanceof`, this works for values from another
 * frame, and in Jest, where each test has its own globals.
 * @param {unknown} value
 */
export const classOf = (value) => Object.prototype.toString.call(value).slice(8, -1)

export const noop = () => {}

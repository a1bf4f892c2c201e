// What differs between Node.js and browsers.

// Bundlers and browsers don't see modules that are loaded in this way.
export const nodejs = typeof globalThis.process?.getBuiltinModule === 'function' ? globalThis.process : undefined

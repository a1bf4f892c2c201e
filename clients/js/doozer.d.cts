// The types of doozer.cjs are those of doozer.js.

// @ts-ignore: with "module": "node16", CommonJS can't import an ES module, but these are only types
export * from './doozer.js'

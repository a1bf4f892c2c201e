// Joins the modules in src into doozer.js, which nodes serve, and doozer.cjs, for Jest and other users of require.
// Both are committed, so that installing from git needs no build. With --check, it only reports whether they are current.
//
// The patterns rely on the layout that Prettier gives to the sources. The modules share one scope in the result, so
// their global names must differ.

import { readFileSync, writeFileSync } from 'node:fs'
import process from 'node:process'

const IMPORT = /^(?:import|export) \{([^}]*)\} from '\.\/(\w+\.js)'\n/gm
const EXPORT = /^export (?=(?:const|class|(?:async )?function\*?) (\w+))/gm
const JSDOC = /^ *\/\*\*(?:(?!\*\/).)*\*\/\n/gms // its types refer to other modules
const NOTICE = '// Code generated from clients/js/src by "make js". DO NOT EDIT.\n'

/** @param {string} path */
const locate = (path) => new URL(path, import.meta.url)

/** @param {string} path */
const read = (path) => readFileSync(locate(path), 'utf8').replaceAll('\r\n', '\n') // git may have converted it

/**
 * Returns the code of the modules that a source imports, each after its own imports.
 * @param {string} source
 * @param {Set<string>} joined the names of the modules that the result has already
 * @returns {string[]}
 */
function importedCode(source, joined = new Set()) {
  return [...source.matchAll(IMPORT)].flatMap(([, , name]) => {
    if (joined.has(name)) return []
    joined.add(name)
    const module = read(`src/${name}`)
    return [...importedCode(module, joined), module.replace(IMPORT, '').replace(JSDOC, '')]
  })
}

const index = read('src/index.js')
const names = [...index.matchAll(IMPORT)].flatMap(([, list]) => list.match(/\w+/g) ?? [])
const code = [NOTICE, index.replace(IMPORT, ''), ...importedCode(index)].join('\n').replace(/\n{3,}/g, '\n\n')
const bundles = {
  'doozer.js': code.replace(EXPORT, (keyword, name) => (names.includes(name) ? keyword : '')),
  'doozer.cjs': `'use strict'\n${code.replace(EXPORT, '')}\nmodule.exports = { ${names.join(', ')} }\n`,
}

for (const [name, text] of Object.entries(bundles)) {
  if (!process.argv.includes('--check')) writeFileSync(locate(name), text)
  else if (read(name) !== text) throw new Error(`clients/js/${name} is out of date: run "make js"`)
}

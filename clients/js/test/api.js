// Prints the public API of the package, for test/release to compare with releases.
// Each line is one thing that a program may rely on. A compatible change only adds lines.

import { createRequire } from 'node:module'

import * as doozer from 'doozer'

const require = createRequire(import.meta.url)
const requireTool = createRequire(new URL('../../../.ci/js/', import.meta.url))
const ts = requireTool('typescript/ast')
const { API } = requireTool('typescript/sync')

const textOf = (node) => node?.getText().replace(/\s+/g, ' ') ?? ''

// Yields a line for each number of arguments that a function accepts.
function* calls(name, { parameters, type }) {
  const required = parameters.filter((p) => !p.questionToken).length
  for (let n = required; n <= parameters.length; n++) {
    const types = parameters.slice(0, n).map((p) => textOf(p.type))
    const line = `${name}(${types.join(', ')}): ${textOf(type) || 'this'}`
    yield line
    yield line.replace(/ & \{[^{}]*\}(?=>*$)/, '') // a result with more members also serves without them
  }
}

function* describe(owner, node) {
  if (ts.isVariableStatement(node)) node = node.declarationList.declarations[0]
  const name = `${owner}.${textOf(node.name) || 'constructor'}`
  if (node.parameters) {
    yield* calls(name, node)
  } else if (node.members) {
    yield name
    for (const clause of node.heritageClauses ?? []) {
      yield* clause.types.map((base) => `${name} is a ${textOf(base)}`)
    }
    for (const member of node.members) yield* describe(name, member)
  } else {
    const choices = ts.isUnionTypeNode(node.type) ? node.type.types : [node.type]
    yield* choices.map((type) => `${name}${textOf(node.postfixToken)}: ${textOf(type)}`)
  }
}

function* declarations(module, file) {
  using compiler = new API()
  using parsed = compiler.createSourceFileFromFile(`${import.meta.dirname}/${file}`)
  for (const statement of parsed.sourceFile.statements) yield* describe(module, statement)
}

const lines = [
  ...declarations('doozer', '../doozer.d.ts'),
  ...declarations('doozer/testing', '../testing.d.cts'),
  ...Object.keys(doozer).map((name) => `import doozer.${name}`),
  ...Object.keys(require('../doozer.cjs')).map((name) => `require doozer.${name}`),
  ...Object.keys(require('doozer/testing')).map((name) => `require doozer/testing.${name}`),
]
console.log(lines.join('\n'))

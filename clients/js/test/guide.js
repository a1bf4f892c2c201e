import { readFileSync } from 'node:fs'

export const matches = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1])

const pages = ['../../../docs/javascript.md', '../README.md']

/**
 * The examples of docs/javascript.md and of the client's README as programs, with the output that their comments
 * promise. TestJavaScriptInBrowser runs the example for browsers.
 */
export const examples = pages
  .flatMap((page) => readFileSync(new URL(page, import.meta.url), 'utf8').split(/^## /m))
  .flatMap((section) => matches(section, /^```js\n(.*?)^```$/gms).map((code, i) => [section.split('\n')[0], i, code]))
  .filter(([title]) => title !== 'In a browser')
  .map(([title, i, code]) => ({
    name: `${title} ${i + 1}`,
    code: code.includes('new Client') ? code : `const store = new (await import('doozer')).Client()\n${code}`,
    output: matches(code, /\/\/ → (.*\n)/g).join(''),
  }))

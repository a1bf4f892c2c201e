import js from '@eslint/js'
import { defineConfig, globalIgnores } from 'eslint/config'
import globals from 'globals'

export default defineConfig([
  globalIgnores(['**/testdata/', 'dist/out/']),
  js.configs.recommended,
  {
    rules: {
      eqeqeq: ['error', 'smart'],
      'no-var': 'error',
      'no-warning-comments': [
        'error',
        { terms: ['@ts-nocheck', '@ts-ignore', '@ts-expect-error'], location: 'anywhere' },
      ],
      'prefer-const': 'error',
    },
  },
  {
    files: ['clients/js/src/**', 'clients/js/bundle.js', 'clients/js/doozer.{js,cjs}'],
    languageOptions: { globals: globals['shared-node-browser'] },
  },
  {
    files: ['server/webui/files/**'],
    languageOptions: { globals: globals.browser },
  },
  {
    files: ['clients/js/testing.cjs', 'clients/js/test/**', 'test/**', 'cmd/doozer/test/life/**'],
    languageOptions: { globals: globals.node },
  },
  {
    files: ['clients/js/test/jest.cjs'],
    languageOptions: { globals: globals.jest },
  },
  {
    files: ['clients/js/test/browser.js'],
    languageOptions: { globals: globals.browser },
  },
])

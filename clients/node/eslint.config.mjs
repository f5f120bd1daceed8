import js from '@eslint/js'
import ts from 'typescript-eslint'

const globals = ['AbortController', 'AbortSignal', 'Buffer', 'URL', 'console', 'fetch', 'process', 'setImmediate', 'setTimeout']

export default [
  { ignores: ['dist'] },
  js.configs.recommended,
  { languageOptions: { globals: Object.fromEntries(globals.map(name => [name, 'readonly'])) } },
  { rules: { 'eqeqeq': 'error', 'max-len': ['error', 140], 'prefer-const': 'error' } },
  ...ts.configs.recommended.map(config => ({ ...config, files: ['test/**/*.{mts,cts}'] })),
  ...ts.configs.strictTypeChecked.map(config => ({ ...config, files: ['src/**/*.ts'] })),
  {
    files: ['src/**/*.ts'],
    languageOptions: { parserOptions: { projectService: true } },
    rules: { '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true }] },
  },
]

import js from '@eslint/js'
import ts from 'typescript-eslint'

export default [
  { ignores: ['*.mjs'] },
  js.configs.recommended,
  ...ts.configs.strictTypeChecked,
  {
    languageOptions: { parserOptions: { projectService: true } },
    rules: {
      'eqeqeq': 'error',
      'max-len': ['error', 140],
      'no-undef': 'off', // tsc knows the browser's globals
      'prefer-const': 'error',
      '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true }],
    },
  },
]

// Checks the types, and compiles src into dist/esm and dist/cjs, each with its declarations.
import { readFileSync, rmSync } from 'node:fs'
import ts from 'typescript'

const config = ts.parseJsonConfigFileContent(JSON.parse(readFileSync('tsconfig.json', 'utf8')), ts.sys, '.')
const program = ts.createProgram(config.fileNames, config.options)
const problems = [...config.errors, ...ts.getPreEmitDiagnostics(program)]
if (problems.length > 0) {
  console.error(ts.formatDiagnostics(problems, ts.createCompilerHost(config.options)))
  process.exit(1)
}

const compilerOptions = { module: ts.ModuleKind.CommonJS, target: config.options.target }
const toCommonJs = text => ts.transpile(text.replace('import.meta.url', '__filename'), compilerOptions)
rmSync('dist', { recursive: true, force: true })
program.emit(undefined, (name, text) => {
  ts.sys.writeFile(name, text)
  ts.sys.writeFile(name.replace('dist/esm', 'dist/cjs'), name.endsWith('.js') ? toCommonJs(text) : text)
})
ts.sys.writeFile('dist/cjs/package.json', '{"type": "commonjs"}\n')

// Prints what a program can use of a built Node.js package, one fact per line.
//
// usage: names.mjs PACKAGE NODE_MODULES     NODE_MODULES holds typescript and @types/node
import { createRequire } from 'node:module'
import { join } from 'node:path'

const [root, modules] = process.argv.slice(2)
const require = createRequire(import.meta.url), ts = require(join(modules, 'typescript'))

const { exports: { '.': entry } } = require(join(root, 'package.json'))
for (const name of Object.keys(await import(join(root, entry.import)))) console.log(`import ${name}`)
for (const name of Object.keys(require(join(root, entry.require)))) console.log(`require ${name}`)

const declarations = join(root, entry.import.replace(/\.js$/, '.d.ts'))
const program = ts.createProgram([declarations], {
  strict: true, target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.NodeNext, typeRoots: [join(modules, '@types')], types: ['node'],
})
const checker = program.getTypeChecker()

// Lists the properties and calls of a type that the package itself declares, and those of their types.
function describe(name, nullable, depth) {
  console.log(name)
  if (depth === 0) return
  const type = checker.getNonNullableType(nullable)
  const own = declaration => declaration?.getSourceFile().fileName.startsWith(root)
  if (type.isUnion()) for (const part of type.types) describe(part.isStringLiteral() ? `${name} can be ${part.value}` : name, part, depth)
  for (const property of type.getProperties().filter(p => own(p.declarations?.[0]) && !p.name.startsWith('#'))) {
    if (property.flags & ts.SymbolFlags.Optional) console.log(`${name}.${property.name} is optional`)
    describe(`${name}.${property.name}`, checker.getTypeOfSymbol(property), depth - 1)
  }
  for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()].filter(s => own(s.declaration))) {
    for (let n = signature.minArgumentCount; n <= signature.parameters.length; n++) console.log(`${name} takes ${n} arguments`)
    signature.parameters.forEach((parameter, i) => describe(`${name}(${i})`, checker.getTypeOfSymbol(parameter), depth - 1))
  }
}

for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(declarations)))) {
  const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
  if (symbol.flags & ts.SymbolFlags.Value) describe(exported.name, checker.getTypeOfSymbol(symbol), 2)
  if (symbol.flags & ts.SymbolFlags.Type) {
    const type = checker.getDeclaredTypeOfSymbol(symbol)
    describe(`type ${exported.name}`, type, 3)
    for (let base = type; (base = base.getBaseTypes()?.[0]) && symbol.flags & ts.SymbolFlags.Class;) {
      console.log(`${exported.name} extends ${base.symbol.name}`)
    }
  }
}

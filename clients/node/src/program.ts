import { accessSync, constants, realpathSync } from 'node:fs'
import { Module } from 'node:module'
import { delimiter, join, resolve } from 'node:path'
import { here } from './here.js'

const platformPackage = `@omnirelay/leadership-${process.platform}-${process.arch}`
const shippedFile = `${platformPackage}/omnirelay-direct`

export const remedy = `install ${platformPackage} of this package's version, or put omnirelay of that release on the PATH`

let searched: { found: string | undefined, at: number } | undefined

/** Returns the path of the program that serves direct mode. */
export function findProgram(): string {
  if (process.platform === 'win32') throw new Error('direct mode needs a Unix system; use a cluster, or `omnirelay run`')
  const program = process.env.OMNIRELAY_PROGRAM || (shipped() ?? onPath())
  if (program) return resolve(/* turbopackIgnore: true */ program)
  throw missing('direct mode')
}

/** Returns the path of omnirelay. The shipped one comes first, because OMNIRELAY_PROGRAM may only be able to serve direct mode. */
export function findCommand(purpose: string): string {
  const program = shipped() ?? (process.env.OMNIRELAY_PROGRAM || onPath())
  if (program) return resolve(/* turbopackIgnore: true */ program)
  throw missing(purpose)
}

function missing(purpose: string): Error {
  return new Error(`${purpose} needs the program node_modules/${shippedFile}, which was not found. If the application is bundled, ` +
    'deploy that file too (in Next.js, with outputFileTracingIncludes), or set OMNIRELAY_PROGRAM to a copy of it. ' +
    `Otherwise, as after --omit=optional or with node_modules from another platform, ${remedy}`)
}

// Each call without a client needs the path, and the search costs more than a job.
function shipped(): string | undefined {
  if (!searched || performance.now() - searched.at > 1000) searched = { found: search(), at: performance.now() }
  return searched.found
}

/** A bundler leaves `here` undefined, or fixes it to a path on the build machine, so the search also starts at the bundle. */
function search(): string | undefined {
  const bundle = typeof __filename === 'string' ? __filename : undefined
  for (const start of [here, bundle, mainScript()]) {
    // pnpm keeps an indirect dependency where only its dependant finds it.
    const found = resolveFrom(start, shippedFile) ?? resolveFrom(resolveFrom(start, '@omnirelay/leadership/package.json'), shippedFile)
    if (found) return found
  }
  return undefined
}

function mainScript(): string | undefined {
  try {
    return process.argv[1] && realpathSync(/* turbopackIgnore: true */ process.argv[1])
  } catch {
    return undefined
  }
}

function resolveFrom(start: string | undefined, name: string): string | undefined {
  try {
    return start ? Reflect.get(Module, 'createRequire')(start).resolve(name) : undefined // bundlers rewrite a plain call
  } catch {
    return undefined
  }
}

function onPath(): string | undefined {
  const name = process.platform === 'win32' ? 'omnirelay.exe' : 'omnirelay'
  return process.env.PATH?.split(delimiter).map(directory => join(/* turbopackIgnore: true */ directory, name)).find(isProgram)
}

function isProgram(path: string): boolean {
  try {
    accessSync(/* turbopackIgnore: true */ path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

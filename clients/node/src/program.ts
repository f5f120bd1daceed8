import { accessSync, constants } from 'node:fs'
import { createRequire } from 'node:module'
import { delimiter, join, resolve } from 'node:path'
import { here } from './here.js'

const platformPackage = `@omnirelay/leadership-${process.platform}-${process.arch}`

export const remedy = `install ${platformPackage} of this package's version, or put omnirelay of that release on the PATH`

/** Returns the path of the program that serves direct mode. */
export function findProgram(): string {
  if (process.platform === 'win32') throw new Error('direct mode needs a Unix system; use a cluster, or `omnirelay run`')
  const onPath = (): string | undefined => process.env.PATH?.split(delimiter).map(directory => join(directory, 'omnirelay')).find(isProgram)
  const program = process.env.OMNIRELAY_PROGRAM || (bundled() ?? onPath())
  if (program) return resolve(program)
  throw new Error('direct mode needs a program that this installation lacks, as it does after --omit=optional or with node_modules ' +
    `from another platform; ${remedy}`)
}

function bundled(): string | undefined {
  try {
    return createRequire(here).resolve(`${platformPackage}/omnirelay-direct`)
  } catch {
    return undefined
  }
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

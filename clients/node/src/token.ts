import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { readText, visible } from './input-files.js'

const maxBytes = 64 << 10

/** Returns a function that reads a file's current token. It throws if the file is unusable now. */
export function tokenFrom(file: string): () => string {
  const path = resolve(file)
  let token = read(path)
  return () => {
    try {
      token = read(path)
    } catch {
      // The last token stays in use while the file is being replaced.
    }
    return token
  }
}

function read(path: string): string {
  const status = statSync(path)
  if (!status.isFile() || status.size > maxBytes) throw new Error(`the token file ${path} is not a regular file of at most 64 KiB`)
  const token = readText(path).trim(), odd = /[^!-~]|["']/.exec(token)?.[0]
  if (token && !odd) return token
  throw new Error(`the token file ${path} ${odd ? `contains "${visible(odd)}"` : 'is empty'}; it must contain only the token`)
}

// Reads the files that people supply. It repairs nothing, and its errors quote no part of a secret.
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'

// A line that is meant to begin or end a PEM block, even if an editor has replaced its dashes or spaces.
const boundary = /(?<=^|\n)[^#\n]*(?:\p{Pd}{2} ?(?:BEGIN|END)\s[A-Z0-9]|\b(?:BEGIN|END).?CERTIFICATE)[^\n]*/gu
const intact = /^-----BEGIN ([A-Z0-9 ]+)-----[ \t\r]*\n[\w \t\r\n+/=:,-]*\n-----END \1-----[ \t\r]*$/
const notAscii = /[\x80-\uffff]/

/** Returns the text of a file in UTF-8, without its byte order mark. */
export function readText(path: string): string {
  const text = readFileSync(path, 'utf8').replace(/^\uFEFF/, '')
  if (text.includes('\0')) throw new Error(`${path} contains a NUL byte: it is binary, or in UTF-16 or UTF-32; save it as UTF-8 text`)
  return text
}

/** Like `JSON.parse`, but its error shows the character at fault, which may be invisible. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (cause) {
    const { message } = cause as SyntaxError, found = text[Number(/at position (\d+)/.exec(message)?.[1])]
    throw new SyntaxError(visible(found ? `found '${found}': ${message}` : message), { cause })
  }
}

/** Writes each character that is not printable ASCII as an escape. */
export function visible(text: string): string {
  return text.replace(/[^ -~]/g, odd => `\\u${odd.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

/** Throws for a damaged block, which Node.js would skip with all certificates after it, and for a file without blocks. */
export function checkPem(path: string, text: string): void {
  const lines = [...text.matchAll(boundary)]
  if (lines.length === 0) throw new Error(`${path} has no PEM block`)
  for (let begin; (begin = lines.shift());) {
    const end = lines.shift() ?? begin, problem = damage(text.slice(begin.index, end.index + end[0].length))
    if (problem) throw new Error(`${path}: the PEM block at line ${text.slice(0, begin.index).split('\n').length} ${problem}`)
  }
}

function damage(block: string): string | undefined {
  const odd = notAscii.exec(block)?.[0]
  if (odd) return `contains "${visible(odd)}", which is not ASCII; remove that, or copy the block again from the original`
  if (/^[ \t]/.test(block)) return 'is indented; remove the spaces at the start of its lines'
  if (/^(?=[^\n]*BEGIN)[^\n]*END/.test(block)) return 'has BEGIN and END on one line; give it real line breaks, LF or CRLF'
  const type = intact.exec(block)?.[1]
  if (type && (!type.endsWith('CERTIFICATE') || isCertificate(block))) return undefined
  return 'is incomplete, or has other text in it; copy it again from the original, or remove it'
}

function isCertificate(block: string): boolean {
  try {
    return Boolean(new X509Certificate(block))
  } catch {
    return false
  }
}

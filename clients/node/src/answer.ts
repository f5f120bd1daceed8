import { finished, type Readable } from 'node:stream'
import type { Head } from './response.js'

const maxAnswer = 4 << 20 // characters

/** A response of a node or of the child process. */
export interface Answer extends Head {
  /** It is a string if all of it has arrived. */
  body: Readable | string
}

// Iterating over the stream would be shorter, but takes more CPU time.
function readText(body: Readable, received?: () => void): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = ''
    finished(body, { writable: false }, error => {
      if (error) reject(error)
      else resolve(text)
    })
    body.setEncoding('utf8').on('data', (part: string) => {
      received?.()
      text += part
      if (text.length <= maxAnswer) return
      reject(new Error('the answer is larger than 4 MiB'))
      body.destroy()
    })
  })
}

export async function readJson({ status, body }: Answer, received?: () => void): Promise<object> {
  const text = typeof body === 'string' ? body : await readText(body, received)
  if (!text.trimStart().startsWith('{')) throw new Error(`the answer has status ${status} and is not JSON`)
  return JSON.parse(text) as object
}

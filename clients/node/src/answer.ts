import type { IncomingHttpHeaders } from 'node:http'
import { finished, type Readable } from 'node:stream'

const maxAnswer = 4 << 20 // characters

/** A response of a node or of the child process. */
export interface Answer {
  status: number
  headers: IncomingHttpHeaders
  body: Readable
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

export async function readJson(response: Answer, received?: () => void): Promise<object> {
  const text = await readText(response.body, received)
  if (!text.trimStart().startsWith('{')) throw new Error(`the answer has status ${response.status} and is not JSON`)
  return JSON.parse(text) as object
}

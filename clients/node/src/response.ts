// Parses the responses of HTTP/1.1 (RFC 9112). A request of node:https costs more CPU time than all else that an idle leader does.

const maxHead = 16_384 // bytes of the header, and of each other line

export interface Head {
  status: number
  /** Returns the value of a header, whose name must be in lower case. */
  header: (name: string) => string | undefined
}

type Step = 'head' | 'content' | 'size' | 'chunk' | 'chunk end' | 'trailer' | 'until close' | 'done'

/** Reads one response from the bytes of a connection, however they are split. */
export class ResponseParser {
  head: Head | undefined
  #step: Step = 'head'
  #rest: Buffer | undefined // an unfinished header or line
  #left = 0 // bytes of the content or the chunk
  #persists = false

  get isDone(): boolean {
    return this.#step === 'done'
  }

  /** Whether the connection can carry another request. */
  get isReusable(): boolean {
    return this.isDone && this.#persists
  }

  /** Returns the parts of the body that the bytes contain, without copying them. It throws if they are not HTTP. */
  read(bytes: Buffer): Buffer[] {
    const data = this.#rest ? Buffer.concat([this.#rest, bytes]) : bytes, parts: Buffer[] = []
    let at = 0
    this.#rest = undefined
    while (at < data.length && !this.isDone) {
      if (this.#left > 0) {
        const size = Math.min(this.#left, data.length - at)
        parts.push(data.subarray(at, at += size))
        if ((this.#left -= size) === 0) this.#step = this.#step === 'chunk' ? 'chunk end' : 'done'
        continue
      }
      const ending = this.#step === 'head' ? '\r\n\r\n' : '\r\n', end = data.indexOf(ending, at, 'latin1')
      if ((end < 0 ? data.length : end) - at > maxHead) throw new Error('the answer has a header of more than 16 KiB')
      if (end < 0) {
        this.#rest = Buffer.from(data.subarray(at))
        break
      }
      this.#step = this.#stepAfter(data.toString('latin1', at, end))
      at = end + ending.length
    }
    if (at < data.length && this.isDone) this.#persists = false // no request has asked for those bytes
    return parts
  }

  /** Notes that the server has closed the connection, which completes a body without a length. */
  end(): void {
    if (this.#step === 'until close') this.#step = 'done'
  }

  #stepAfter(text: string): Step {
    if (this.#step === 'head') return this.#readHead(text)
    if (this.#step === 'trailer') return text ? 'trailer' : 'done'
    if (this.#step === 'chunk end' && !text) return 'size'
    if (this.#step !== 'size' || !/^[\da-f]{1,12}[ \t]*(;|$)/i.test(text)) throw new Error('the answer has an invalid chunk')
    this.#left = parseInt(text, 16)
    return this.#left > 0 ? 'chunk' : 'trailer'
  }

  #readHead(text: string): Step {
    if (!/^HTTP\/1\.[01] \d{3}( |\r|$)/.test(text)) throw new Error('the answer is not HTTP/1.1')
    const status = Number(text.slice(9, 12)), header = headersOf(text)
    if (status < 200) return 'head' // the final response follows
    const connection = header('connection'), length = header('content-length'), coding = header('transfer-encoding')
    if (coding === undefined ? length !== undefined && !/^\d{1,15}$/.test(length) : length !== undefined || !/^chunked$/i.test(coding)) {
      throw new Error('the answer has an invalid Content-Length or Transfer-Encoding')
    }
    const isEmpty = status === 204 || status === 304 || Number(length) === 0
    this.head = { status, header }
    this.#persists = text[7] === '1' && !connection?.toLowerCase().includes('close') && (isEmpty || (length ?? coding) !== undefined)
    if (isEmpty) return 'done'
    if (coding) return 'size'
    this.#left = Number(length ?? Infinity)
    return length ? 'content' : 'until close'
  }
}

// Most headers are never asked for, so it searches for the others.
function headersOf(head: string): Head['header'] {
  const lower = head.toLowerCase()
  return name => {
    const start = `\r\n${name}:`
    let values: string | undefined
    for (let at = lower.indexOf(start); at >= 0; at = lower.indexOf(start, at + 1)) {
      const end = head.indexOf('\r\n', at + 1), value = head.slice(at + start.length, end < 0 ? undefined : end).trim()
      values = values === undefined ? value : `${values}, ${value}`
    }
    return values
  }
}

import type { OnReadOpts } from 'node:net'
import { Readable } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import type { Answer } from './answer.js'
import type { Signal } from './latch.js'
import { ResponseParser } from './response.js'
import { onAbort } from './time.js'

const buffer = Buffer.allocUnsafeSlow(16_384) // for all links, each of which has used its bytes before the next read

interface Exchange {
  parser: ResponseParser
  resolve: (answer: Answer) => void
  reject: (error: Error) => void
  forget?: () => void
  /** It exists only if the body has not arrived together with the header. */
  body?: Readable
}

/** One TLS connection, which carries one HTTP/1.1 request at a time. */
export class Link {
  readonly socket: TLSSocket
  #exchange: Exchange | undefined
  #isSecure = false

  /** `free` is called when the link can carry another request. */
  constructor(connect: (onread: OnReadOpts) => TLSSocket, private readonly free: () => void) {
    const callback = (size: number): boolean => {
      this.#receive(buffer.subarray(0, size))
      return true
    }
    this.socket = connect({ buffer, callback }).once('secureConnect', () => { this.#isSecure = true })
      .on('end', () => {
        this.#exchange?.parser.end()
        if (this.#exchange?.parser.isDone) this.#deliver(this.#exchange, [])
      })
      .on('error', (error: Error) => { this.#fail(error) })
      .on('close', () => { this.#fail(new Error('the connection was closed before the answer was complete')) })
  }

  /** Resolves when the response begins. Aborting the signal closes the link, and so also ends the response's body. */
  send(request: string, signal: Signal): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const exchange: Exchange = this.#exchange = { parser: new ResponseParser(), resolve, reject }
      if (this.#isSecure) this.socket.write(request)
      else this.socket.once('secureConnect', () => this.socket.write(request))
      exchange.forget = onAbort(signal, () => { this.#fail(new Error('the request was aborted')) })
    })
  }

  #receive(bytes: Buffer): void {
    try {
      if (this.#exchange) this.#deliver(this.#exchange, this.#exchange.parser.read(bytes))
      else this.socket.destroy() // such as a proxy's status 408, which must not answer the next request
    } catch (error) {
      this.#fail(error as Error)
    }
  }

  #deliver(exchange: Exchange, parts: Buffer[]): void {
    const { head, isDone, isReusable } = exchange.parser
    if (!head) return
    if (!exchange.body) {
      const whole = parts.length === 1 ? parts[0] : Buffer.concat(parts)
      const body = isDone && whole ? whole.toString() : exchange.body = this.#stream(exchange)
      exchange.resolve({ status: head.status, header: head.header, body })
    }
    if (exchange.body) for (const part of parts) if (!exchange.body.push(Buffer.from(part))) this.socket.pause()
    if (!isDone || this.#exchange !== exchange) return
    this.#exchange = undefined
    exchange.forget?.()
    if (exchange.body) {
      exchange.body.push(null)
      this.socket.resume()
    }
    if (isReusable && this.socket.writableLength === 0) this.free()
    else this.socket.destroy()
  }

  #stream(exchange: Exchange): Readable {
    return new Readable({
      read: () => { if (this.#exchange === exchange) this.socket.resume() },
      destroy: (error, done) => {
        if (this.#exchange === exchange) this.socket.destroy()
        done(error)
      },
    }).on('error', () => undefined) // its reader may not have begun yet, and then still gets the error
  }

  #fail(error: Error): void {
    const exchange = this.#exchange
    this.#exchange = undefined
    this.socket.destroy()
    exchange?.forget?.()
    exchange?.reject(error)
    exchange?.body?.destroy(error)
  }
}

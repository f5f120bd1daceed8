import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Readable } from 'node:stream'
import type { Signal } from '../latch.js'
import type { Log } from '../log.js'
import { afterIdle, onAbort } from '../time.js'
import { pathOf } from './protocol.js'
import { Waits } from './waits.js'

const responseGrace = 1000 // how long a response may take after a successor has arrived
const defaultAbandonAfter = 30_000 // only for a handler that may be waiting for its client

/** The permission for one request. */
export interface Admission {
  /** Aborted when a successor waits for the request. */
  signal: Signal
  end: () => void
}

export interface HoldOptions {
  abandonAfter: number | undefined
  /**
   * Without `abandonAfter`, a handler is then abandoned only if it waits in vain for its client, but within seconds once a successor
   * waits. Shards need that, because their state is saved after the last handler.
   */
  watchesWaits?: boolean
  log: Log
}

/**
 * Keeps a request's admission until its work has ended: the response has been ended, and the promises of its handlers have settled.
 *
 * A handler goes on when its client disconnects, so the response's events do not say that it is done. Its call of `end` does.
 */
export class Hold {
  released = false
  readonly #responded: Promise<void>
  readonly #forgetSignal: () => void
  readonly #waits: Waits | undefined
  #resolve!: () => void
  #sent = false
  #full: boolean | undefined
  #wasCut = false
  #ended = false
  #closed = false
  #awaitsResponse = false
  #reported = false
  #pending = 0
  #handlers = 0 // that were called
  #gaveUp = -1 // the number of the last one whose promise has resolved after the disconnect
  #source: Partial<Readable> | undefined // streams of older libraries lack some properties
  #timer: NodeJS.Timeout | undefined

  constructor(
    private readonly action: Admission, private readonly request: IncomingMessage, private readonly response: ServerResponse,
    private readonly options: HoldOptions,
  ) {
    this.#responded = new Promise(resolve => { this.#resolve = resolve })
    for (const name of ['end', 'destroy'] as const) {
      const original = response[name].bind(response) as (...args: unknown[]) => ServerResponse
      response[name] = (...args: unknown[]) => {
        this.#end()
        return original(...args)
      }
    }
    const write = response.write.bind(response) as (...args: unknown[]) => boolean
    response.write = (...args: unknown[]) => {
      this.#full = !write(...args)
      return !this.#full
    }
    response.once('close', () => { this.#close() }).on('pipe', source => {
      this.#source = source.once('close', () => { this.#checkSoon() })
      this.#checkSoon()
    })
    if (options.watchesWaits && options.abandonAfter === undefined) {
      this.#waits = new Waits(request, response, () => ({
        isRunning: this.#isRunning, hasEnded: this.#ended, isFull: this.#full, source: this.#source,
        isDone: this.#sent || this.#gaveUp === this.#handlers,
      }))
    }
    this.#forgetSignal = onAbort(action.signal, () => { this.#overtaken() })
  }

  get #isRunning(): boolean {
    return this.#pending > 0 && !this.#awaitsResponse
  }

  /** Calls a handler, and keeps the admission until the promise that it returns has settled. */
  run(handler: () => unknown): unknown {
    const turn = ++this.#handlers, result = handler()
    if (!(result instanceof Promise)) return result
    this.#pending++
    return result.then((value: unknown) => {
      if (this.request.socket.destroyed) this.#gaveUp = Math.max(this.#gaveUp, turn)
      return value
    }, (error: unknown) => {
      if (this.response.headersSent) this.#end() // frameworks then close the connection without ending the response
      throw error
    }).finally(() => {
      this.#pending--
      this.#checkSoon()
    })
  }

  /** Resolves when the response has been ended and is closed. Until then, a handler's promise does not show that the handler is working. */
  async awaitResponse(): Promise<void> {
    this.#awaitsResponse = true
    await this.#responded
    this.#awaitsResponse = false
  }

  /** Records that a handler has passed its response to its framework. */
  sent(): void {
    this.#sent = true
  }

  /** Records that a handler is done, although its framework will not end the response if the client has gone. */
  returned(): void {
    if (this.request.socket.destroyed) this.#end()
  }

  #end(): void {
    this.#ended = true
    queueMicrotask(() => { this.#check() })
  }

  #checkSoon(): void {
    setImmediate(() => { this.#check() }) // after the framework has reacted
  }

  #check(): void {
    const source = this.#source
    if (source?.destroyed && source.closed === false) return // a generator is finishing its step
    if (!this.#ended && !(source && !source.readableEnded && this.#closed)) return // a pipe does not end a closed response
    if (this.#closed) this.#resolve()
    if (this.#pending === 0) this.#release()
  }

  #release(): void {
    this.released = true
    clearTimeout(this.#timer)
    this.#forgetSignal()
    this.action.end()
  }

  #close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#checkSoon()
    this.#abandonLater()
  }

  #abandonLater(): void {
    const { abandonAfter } = this.options, ms = abandonAfter ?? defaultAbandonAfter
    if (this.released || ms >= 2 ** 31) return
    this.#timer = setTimeout(() => {
      if (abandonAfter === undefined && !(this.#waits?.areInVain ?? this.#mayAwaitClient())) {
        this.#report()
        this.#timer?.refresh()
      } else this.#abandon()
    }, ms).unref()
  }

  #abandon(): void {
    this.options.log(`the handler of ${pathOf(this.request)} never ended its response; successors no longer wait for it`)
    this.#release()
  }

  // A correct handler never ends its response if it waits for the rest of a body, or for a client to read.
  #mayAwaitClient(): boolean {
    const { request, response } = this
    if (!request.complete || (response.headersSent && !this.#ended)) return true
    if (this.#isRunning) return false
    const isReading = request.readableFlowing !== null || request.listenerCount('data') > 0
    const hasBegun = this.#sent || this.#full !== undefined || Boolean(this.#source) // after a disconnect, a write does not set headersSent
    return hasBegun || (isReading && !request.readableEnded) // a disconnect discards the unread part of a complete body
  }

  // It logs again when a successor arrives, which can be weeks later.
  #report(): void {
    if (this.#ended || this.#reported) return
    this.#reported = true
    const { signal } = this.action, log = (consequence: string): void => {
      this.options.log(`the handler of ${pathOf(this.request)} has not ended its response, although its client has gone; ${consequence}. `
        + 'End the response in every case, or set abandonAfter; a restart of this process also ends the wait')
    }
    if (!signal.aborted) log('the next leader will have to wait for it')
    onAbort(signal, () => { log('a new leader is refused until it does') })
  }

  // A former leader that stops in the middle of its upload, or does not let its response end, must not block its successor.
  #overtaken(): void {
    const { request, response } = this
    if (!request.complete) request.destroy(request.listenerCount('error') > 0 ? this.action.signal.reason as Error : undefined)
    afterIdle(responseGrace, () => {
      if (this.released) return
      if (response.headersSent && !response.writableFinished && !this.#wasCut) this.#cut()
      else if ((this.#closed || request.socket.destroyed) && this.#waits?.areInVain) this.#abandon()
      this.#overtaken()
    })
  }

  #cut(): void {
    const { response } = this
    this.#wasCut = true
    this.request.socket.destroy()
    // `once(response, 'drain')` would wait for ever. A pipe would throw the error, and stops by itself.
    if (!this.#source && response.listenerCount('error') > 0) response.emit('error', this.action.signal.reason)
    this.#close() // a pipelined response has no socket yet, and gets no event
  }
}

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Readable } from 'node:stream'

/** What a hold knows about the handlers of its request. */
export interface Progress {
  /** The promise of a handler is pending. */
  isRunning: boolean
  hasEnded: boolean
  /** Whether the latest write has asked for a pause, or undefined if nothing was written. */
  isFull: boolean | undefined
  /** The last handler has passed its response to Fastify, or its promise has resolved after the connection had closed. */
  isDone: boolean
  /** The stream that is piped into the response. Those of older libraries lack some properties. */
  source: Partial<Readable> | undefined
}

/**
 * Tells a slow handler from one that will never go on because its connection has closed. Node.js cannot make the reads and writes
 * of such a handler fail, so this looks at the events that it listens for.
 */
export class Waits {
  readonly #watched = new Set<object>() // a handler listens for their close
  #awaitsFinish = false
  #hasFinished = false
  #gotError = false // the reader of the body has learned that the rest will not come

  constructor(
    private readonly request: IncomingMessage, private readonly response: ServerResponse, private readonly progress: () => Progress,
  ) {
    response.once('finish', () => { this.#hasFinished = true })
    request.once('close', () => { this.#gotError = request.listenerCount('error') > 0 })
    request.on('newListener', name => { if (name === 'close') this.#watched.add(request) })
    response.on('newListener', name => {
      if (name === 'close') this.#watched.add(response)
      // stream.finished() listens for close after finish, and so does not hang.
      if (name === 'close') this.#awaitsFinish = false
      if (name === 'finish') this.#awaitsFinish = progress().hasEnded || Boolean(progress().source)
    })
  }

  /** Whether the handlers have nothing left to do but wait for the connection, which must have closed. */
  get areInVain(): boolean {
    const { request, response } = this, progress = this.progress(), { isRunning, isFull, isDone, source } = progress
    if (source?.destroyed && source.closed === false) return false // a generator is finishing its step
    if (this.#awaitsBody(progress) || this.#awaitsFinish && !this.#hasFinished || isFull && response.listenerCount('drain') > 0) return true
    if (isRunning) return Boolean(source && !source.readableEnded && !source.destroyed && source.listenerCount?.('end'))
    const stopsAtClose = this.#watched.has(response) || this.#watched.has(request) && !request.readableEnded // as a stream of events does
    return isDone || stopsAtClose && (response.headersSent || isFull !== undefined)
  }

  // Node.js itself listens for the end of a body that was not read before the response ended.
  #awaitsBody({ isRunning, hasEnded }: Progress): boolean {
    const { request } = this
    if (request.readableEnded || isRunning && this.#gotError) return false
    if (request.listenerCount('data') > 0) return true
    return !hasEnded && request.listenerCount('end') > 0 && (!isRunning || request.readableFlowing === true)
  }
}

// The headers and refusals are those of the Go SDK's Set.Handler, so that its Transport and its workers can call this one.
import type { IncomingMessage } from 'node:http'
import { LeaseEnded, messageOf, Misrouted } from '../errors.js'
import type { Entrance, Policy } from '../guard/middleware.js'
import type { Answer } from '../guard/protocol.js'
import type { Lease } from '../lease.js'
import type { Log } from '../log.js'
import { checkNames, type Names } from '../options.js'
import { checkDuration } from '../time.js'
import type { Gate } from './gate.js'
import type { Layout } from './layout.js'

const scopeHeader = 'leadership-to-scope', fenceHeader = 'leadership-to-fence'

/** Returns the key that a request acts on, or null for a request that any process may answer. An error results in status 400. */
export type KeyOf<R> = (request: R) => string | null

export interface GateOptions {
  /**
   * How long a request counts as running after its client has gone. By default there is no limit, but a handover does not wait for
   * a handler that itself only waits for that client.
   */
  abandonAfter?: number | undefined
}

/** A request that this process cannot serve, whichever shards it owns. */
class Unfit extends Error {
  constructor(readonly status: 400 | 421, message: string) {
    super(message)
  }
}

/** Puts the gate of a set in front of HTTP handlers. */
export class HttpGate {
  readonly #leases = new WeakMap<IncomingMessage, Lease>()

  constructor(private readonly layout: Layout, private readonly gate: Gate, private readonly log: Log) {}

  policy<R>(owner: string, keyOf: KeyOf<R>, options: GateOptions): Policy<R> {
    if (typeof keyOf !== 'function') throw new TypeError(`${owner} needs a function that returns the key of a request`)
    checkNames(owner, options, { abandonAfter: true } satisfies Names<GateOptions>)
    const abandonAfter = options.abandonAfter ?? undefined
    if (abandonAfter !== undefined) checkDuration('abandonAfter', abandonAfter, 0)
    return {
      abandonAfter, watchesWaits: true, log: this.log, refusal, entrance: (request, raw) => this.#entrance(() => keyOf(request), raw),
    }
  }

  leaseOf(request: IncomingMessage): Lease {
    const lease = this.#leases.get(request)
    if (lease) return lease
    throw new TypeError('this set has not admitted the request; put its middleware before the handler, or in Fastify pass request.raw')
  }

  #entrance(keyOf: () => string | null, request: IncomingMessage): Entrance | null {
    const scope = this.#scopeOf(keyOf), named = request.headers[scopeHeader]
    if (scope === null) return null
    if (named && named !== scope) throw new Unfit(400, `${scopeHeader}: the key belongs to ${scope}, one of ${this.layout.count} shards`)
    let fence = fenceOf(request)
    if (named && !fence) throw new Unfit(421, `the call names no leadership: set ${scopeHeader} and ${fenceHeader}`)
    return async () => {
      await this.gate.awaitOpening(scope, fence)
      const call = this.gate.enter(scope, fence)
      fence = call.lease.fence // the later handlers of a request must not run under another leadership
      this.#leases.set(request, call.lease)
      return call
    }
  }

  #scopeOf(keyOf: () => string | null): string | null {
    try {
      const key = keyOf()
      return key === null ? null : this.layout.scopeOf(key) // undefined is usually a mistake, and must not open the route
    } catch (error) {
      throw new Unfit(400, messageOf(error))
    }
  }
}

// Returns 0 unless the request names a leadership.
function fenceOf({ headers }: IncomingMessage): number {
  const text = String(headers[fenceHeader])
  return headers[scopeHeader] && /^\d+$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : 0
}

function refusal(request: IncomingMessage, error: unknown): Answer | undefined {
  if (!(error instanceof Unfit || error instanceof Misrouted || error instanceof LeaseEnded)) return undefined
  const status = error instanceof Unfit ? error.status : 421
  const headers = {
    'Content-Type': 'text/plain; charset=utf-8',
    'X-Content-Type-Options': 'nosniff',
    ...status === 421 && { [fenceHeader]: String(fenceOf(request)) }, // tells the caller that no handler has run
  }
  return { status, headers, body: `${error.message}\n` }
}

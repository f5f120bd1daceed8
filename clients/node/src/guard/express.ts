import type { IncomingMessage } from 'node:http'

/** Calls one handler of a request on behalf of a guard or a set of shards. */
export type Around = (handler: () => unknown, next: (error: unknown) => void) => unknown

type Handler = (...args: unknown[]) => unknown

// The ES module and the CommonJS module can both be loaded in one program, and share these keys.
const aroundKey = Symbol.for('@omnirelay/leadership.around'), wrappedKey = Symbol.for('@omnirelay/leadership.wrapped')

/**
 * Passes the remaining handlers of a request's Express routes through `around`.
 *
 * Express does not show middleware the promise of a later handler. It sets `request.route` before it calls a route's handlers,
 * so they can be wrapped then. For a request that no guard has admitted, a wrapper only passes the call on.
 */
export function aroundHandlers(request: IncomingMessage, around: Around): void {
  const outer = Reflect.get(request, aroundKey) as Around | undefined
  const nested: Around = outer ? (handler, next) => outer(() => around(handler, next), next) : around
  Reflect.set(request, aroundKey, nested)
  let route: unknown = Reflect.get(request, 'route')
  wrap(route)
  Object.defineProperty(request, 'route', { configurable: true, get: () => route, set: (value: unknown) => { wrap(route = value) } })
}

function wrap(route: unknown): void {
  const layers = (route as { stack?: unknown } | null | undefined)?.stack
  if (!Array.isArray(layers)) return
  for (const layer of layers as { handle?: Handler, [wrappedKey]?: true }[]) {
    if (layer[wrappedKey] || typeof layer.handle !== 'function' || layer.handle.length > 3) continue // four arguments: for errors
    layer[wrappedKey] = true
    layer.handle = new Proxy(layer.handle, {
      apply(handle, self, args: [IncomingMessage, unknown, (error: unknown) => void]) {
        const around = Reflect.get(args[0], aroundKey) as Around | undefined, call = (): unknown => handle.apply(self, args)
        return around ? around(call, args[2]) : call()
      },
    })
  }
}

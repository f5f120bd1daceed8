// Package fence checks fencing tokens, so that a resource refuses the writes of a former leader.
//
// A fencing token, or fence, is a number that increases with every election. A [Guard] remembers the highest fence that
// it has admitted for each scope, the high-water mark, and refuses every lower one. No effect under a fence therefore
// follows an effect under a higher fence of the same scope. This does not depend on clocks or on the network, and it
// holds across restarts of the resource.
//
// At the resource, create a guard with [New]. Then wrap your handlers with [Guard.Handler],
// [Guard.UnaryServerInterceptor] or [Guard.StreamServerInterceptor], or call [Guard.Do] directly.
//
// At the leader, [With] puts an [Authority] into a context, and [Transport], [UnaryClientInterceptor] and
// [StreamClientInterceptor] add it to outgoing calls. The client SDK does both for you.
//
// If the effect is a database write, check the fence in the same transaction or script. The subpackages sqlfence,
// pgxfence and redisfence do that.
package fence

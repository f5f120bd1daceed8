// Package access authenticates and authorises the callers of the public API. A
// caller presents one credential: a client certificate or a bearer token. The credential determines the caller's role,
// the member that it may act as, the scopes that it may campaign for, and the key under which limits count it.
//
// Access is denied by default. The zero [Caller] may do nothing, the zero [Grant] covers nothing, and an unknown
// setting keeps the node from starting.
package access

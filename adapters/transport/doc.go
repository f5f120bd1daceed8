// Package transport connects callers and nodes. A front serves one port over TCP and QUIC, within its Limits; a
// Channel calls one over HTTP/3, or over HTTP/2 where that does not work. Certificates prove an Identity at both ends,
// and an Authority issues them.
package transport

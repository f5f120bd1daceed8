// Package lease ensures that two members never hold a valid lease for the same scope at the same
// time. It implements both ends of a lease: [Member], which holds it, and [Keeper], the
// registrar's end, which decides when another member may be elected.
//
//	member   sends keepalive ──┬──────────── leads, at most TTL·(1-ε) by its clock ────┤ stops
//	                           │ ╲                                                     ·
//	keeper                     │  receives ├──────────── waits TTL·(1+ε) by its clock ─·──┤ expires
//	                           │                                                       ·  │
//	true time  ────────────────┴───────────────────────────────────────────────────────┴──┴──▶
//	                                                              before TTL has passed   after it
//
// Safety follows from three facts:
//
//  1. The member counts from sending a keepalive, the keeper from receiving it, which is
//     later. Clocks are never compared with each other; each keeps its rate within ε.
//  2. A keepalive is acknowledged only after a quorum, or the external store, has confirmed the
//     registrar in a check begun after its receipt. So a deposed registrar extends no lease.
//  3. While an unresponsive mark (a "note") or an expiry is on its way into the log,
//     acknowledgements wait for its outcome.
//
// A new registrar does not know earlier receipts. Each voter tells it, with its vote, when it last
// helped to confirm a registrar; by fact 2 no keepalive that was received after the latest of these
// times extended a lease. So the registrar counts from there, or from TTL/2 before its first entry,
// so that live members have time to renew. For scopes with FAST failover, only the fencing
// token keeps a former leader's effects out.
//
// The holder of a Kubernetes Lease renews through the log instead. The keeper counts from applying
// the entry, and a new registrar from its own first entry. Each decision names the number of renewals
// that the keeper knew, and the registry ignores it if another renewal is ahead of it in the log.
//
// The keeper logs three decisions about a session: marking it unresponsive, cancelling that mark, and expiring it. Each
// carries the registrar's term and a sequence number. The registry ignores a decision in an entry of another term, or
// one whose number is not above the last that it applied. No lower layer retries these decisions. The keeper decides
// whether to propose them again, and discards all deadlines and waiting keepalives when the term ends.
//
// A member ignores a view that is older than one it has seen. It repeats a resignation, which names the session, scope
// and fencing token, until a view shows that the scope is gone. A member whose lease expires by its own clock loses its
// scopes and opens a new session. A leadership never comes back under the same fencing token.
package lease

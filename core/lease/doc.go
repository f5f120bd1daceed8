// Package lease ensures that two members never believe at the same time that they lead the same
// scope. It implements both ends of a lease: Member, which believes that it leads, and Keeper, the
// registrar's end, which decides when another member may be elected.
//
//	member   sends keepalive ──┬───────── believes, at most TTL·(1-ε) by its clock ────┤ stops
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
//  3. While a note of silence or an expiry is on its way into the log, acknowledgements wait
//     for its outcome.
//
// A new registrar does not know earlier receipts. Each voter tells it, with its vote, when it last
// helped to confirm a registrar; by fact 2 no keepalive that was received after the latest of these
// times extended a lease. So the registrar counts from there, or from TTL/2 before its first entry,
// so that members that live have time to be heard. For scopes with FAST failover, only the fence
// keeps a former leader's effects out.
//
// The holder of a Kubernetes Lease renews through the log instead. The keeper counts from applying
// the entry, and a new registrar from its own first entry. Each decision names the number of renewals
// that the keeper knew, and the registry ignores it if another renewal is ahead of it in the log.
package lease

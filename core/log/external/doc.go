// Package external is not for use outside this module. It keeps the log in an external store. The replica that wrote
// the latest term into the store's lead record is the registrar. An append succeeds only in that term and at the
// expected position. The registrar writes heartbeats, and a replica that sees no change for an election timeout takes
// over by appending under the next term.
//
// A store may lose acknowledged writes, so each replica keeps a high-water mark on its own disk.
// docs/internals/safety.md explains how that detects the loss.
//
// Each further failover of the store needs one more round of attestations, which costs one read per replica. An old
// attestation does no harm, because a replica that returns to that server does so in a later round. A fence jump starts
// a new generation of the log, which discards all rounds and attestations.
package external

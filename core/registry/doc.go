// Package registry is the state machine that the log feeds: sessions, scopes, their leaders, and all
// numbers that must be unique.
//
// Replicas that applied the same entries have the same state, since nothing else influences it: no
// clock, no randomness, no map order. The state is logpb.State; a field added there is part of
// every snapshot and of the hash. Everything else in a Registry is derived from the state and
// rebuilt when a snapshot is restored. After every entry the registry checks that the changes are
// consistent, and stops its replica if they are not.
//
// # What is frozen
//
// The packages below internal, and what they call, are the protocol: their results must never change
// for a released protocol version. Each imports only those before it.
//
//   - internal/rule names what each protocol version changed.
//   - internal/tables holds the state and its indexes.
//   - internal/election decides who wins. It only reads the tables.
//   - internal/apply executes the commands.
//
// The code in this package may change, as long as documented programs keep working. It has the queries, the
// explanations, the validation of commands, and the plans that the registrar proposes. It only reads
// the tables. They change in [Registry.Apply], [Registry.ApplyMembers], [Registry.Relocate] and
// [Registry.Limit] alone. Some methods forward to a frozen function. To give one another result,
// change the method here, and leave that function alone.
//
// Every layer names its files after the same subjects: sessions, scopes, cordons, handovers,
// assignments, shards, jobs, leases (of Kubernetes) and nodes.
package registry

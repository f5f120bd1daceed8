// Package registry is the state machine that the log feeds: sessions, scopes, their leaders, and
// all numbers that must be unique.
//
// Replicas that applied the same entries have the same state, since nothing else influences it: no
// clock, no randomness, no map order. The state is logpb.State; a field added there is part of
// every snapshot and of the hash. Everything else in a Registry is derived from the state and
// rebuilt when a snapshot is restored. After every entry the registry checks that the changes are
// consistent, and stops its replica if they are not.
//
// The files are grouped by subject:
//
//   - the log: command, dedup, rules, version, snapshot, history and record;
//   - sessions: session, process, quota, view, exit, suspend and jump;
//   - elections: election, slate, vacancy, rest and zone;
//   - handovers: transfer, prepare, drain, shutdown, hold, assign and rebalance;
//   - shards: shard_*, steps, capacity and owner;
//   - jobs, Kubernetes Leases and nodes: job*, lease_* and node*.
package registry

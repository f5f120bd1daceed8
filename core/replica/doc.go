// Package replica joins the parts of core. A [Replica] applies the log to the registry, lets the lease keeper decide
// which sessions are unresponsive, and answers members and other callers. No other code applies entries.
//
// [Drive] runs a replica in the order that safety requires: data is persisted before anything that depends on it is
// sent.
//
// # Commands
//
// A replica validates a command, and answers at once if it already has the reply. Otherwise it forwards the command to
// the registrar, and retries under the same request id until it has an answer or MaxElectionWindow has passed. The
// registrar puts the commands of one loop iteration into one entry; only reports of opened shards may wait for a later one.
// One entry elects at most 4,096 leaders, and the registrar proposes further entries for the rest. Records are written to
// disk later, because replaying the log after a crash produces the same ones.
//
// A copy of a request can arrive after the registry has discarded its reply. Executing it again does nothing if it
// names a fencing token, or has a number as candidacies do. Opening a session and beginning or ending a back-off have
// no such protection. They carry a base revision, and a late copy is refused as too old. An idle member knows no recent
// revision, so its first attempt may be refused too. It then sends a new request at once.
//
// # Keepalives
//
// A replica batches keepalives for up to 50 ms before it forwards them to the registrar. It keeps an unanswered one for
// 110 ms or one keepalive interval, whichever is shorter, in case a new registrar appears. The registrar ignores a
// sequence number that it has already seen. Any other keepalive restarts the session's timer, even if it is never
// acknowledged. If an iteration runs late, the registrar postpones marking sessions unresponsive, because its own delay
// may have kept it from reading their keepalives.
//
// Each keepalive lists scopes that the member claims to lead. The registrar logs ReportSplitBrain for a claim that
// keeps contradicting the registry. The report changes no leadership.
package replica

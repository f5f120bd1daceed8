// Package sim is not for use outside this module. It simulates a world around the real core. Replicas run core's
// Replica and Drive, members run its Member, resources run its Guard, and everything between them can fail.
//
// Time is virtual, so a run never waits in real time, and depends only on its scenario and seed.
//
// # Add a feature
//
//  1. Put its workload into workload_NAME.go, behind a field of Scenario or Workload whose zero value means off. Use
//     workload.every for operators and app.every for members. While off, it must draw no random number, so that saved runs
//     still repeat.
//  2. Validate the field in scenario_validate.go, and describe it in docs/reference/simrun.md.
//  3. Add a line to features. Set direct unless the feature needs nodes. Use unless only if the checks cannot tell a bug
//     from the combined faults.
//  4. Call World.probe where the feature has had its effect, and list the probe in mustHit.
//
// Some seed must commit each command and field of log.proto, and each command needs an invalid example in
// workload_refused.go.
//
// # Add a fault
//
//  1. Write a method of nemesis, name it in faults, describe it in cmd/simrun/faults.go, and end the fault with lasting.
//  2. If it may delay elections, make checks_health.go notice it. Liveness is checked only for healthy parts of the world.
//     Each exemption of ElectionSLA is in checks_exemptions.go, and must quote docs/reference/guarantees.md.
//  3. Add it to a feature. To hit a brief moment, wait for it as nemesis_triggers.go does.
//
// # Add a property
//
// Check a promise where it is made. Two leaders appear only after several coincidences, but a wrong acknowledgement shows in
// almost every run that has the bug. A check must not draw random numbers, schedule events or send messages.
//
// Choose its place by what it must see:
//
//   - sim/internal/transition sees the registry before and after each entry, and each command in it.
//   - checks_ports.go sees one process's inputs, outputs and clock readings.
//   - checks_store_rules.go sees each store call.
//   - checks_workers.go sees which workers are really broken.
//   - checks_backup.go sees copies of the stored data.
//   - sim/check sees whole histories.
//
// Name and describe the property in sim/check/check.go, and report violations with checks.failf. Derive the expected result
// from the manual, not from the code. Then inject a bug (see docs/internals/simulator.md) that it catches in the scenario
// default. Allow several times the seeds needed, because every change to core alters the runs. Run a few hundred seeds on each
// log to find false alarms.
//
// # What the default sweep leaves out
//
//   - Other releases are today's code with another protocol version, and none is older than protocol 9. Its entries get no checks
//     of package transition, and liveness is not checked while a node awaits the raise.
//   - Disks are not damaged, wiped or rolled back in a seed that changes its nodes. A rollback that loses votes is not mixed
//     with other disk faults, and no majority is rolled back.
//   - A node may learn at once that its link is cut. Only scripts and simrun sla keep a vanished host silent, and sla omits
//     checks_ports.go.
//   - Only throttled nodes measure their lag, and members ignore notices of overload. LoneLag checks the notices instead.
//   - Grants are not checked, and one call assigns at most eight scopes.
//   - Limits in bytes are never lowered, nor is any registry limit but the batch of shards on an external store.
//   - A queue of shards has only a few batches, and a restore meets orphans only by chance. PromptFailover ignores elections
//     while a shard waits in a cold start.
//   - No store call runs between two writes of another. The tests of core/store cover that.
//   - Only a node's inspection sees damage in the store, and direct mode has none.
//   - Only the first member has several processes, and only one of them gossips.
//   - A member that keeps changing its candidacies does not also repeat them, which could delay its resignations
//     indefinitely.
//   - BadRelease and SpreadSets need the scenario bad-releases, in which nothing else fails. BoundedMoves also runs in
//     slow-workers and failing-loads.
//   - transition does not repeat the placement policy, so it accepts any election that ranks the healthy workers correctly
//     and breaks no promise. Only recorded logs guard the rules of protocols before 10.
//   - transition and VacancyDeadline skip worlds with over 200 scopes and members. Within an entry, transition skips the
//     commands beside a split-brain report, and those that run while a stopping leader is yet to be asked.
//   - A take on a cluster is sent as a command, without the API's choice between taking and campaigning.
//   - MetAssignment and MetPlacement are not checked under random message loss or changes of nodes.
//   - No check objects if the record of a replaced node's removal lacks its requester.
//
// Some seeds take a snapshot every 10 entries, which leaderd forbids. On a slow network this can starve a learner, and
// OrderlyNodes reports it.
package sim

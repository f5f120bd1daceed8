package sim

import "testing"

// regressions are seeds that once failed, and what each had found.
var regressions = []struct {
	log      Log
	scenario string
	seed     uint64
	found    string
}{
	{LogCAS, "testdata/regressions/523.yaml", 523, "the time that a leader with a long lease had was counted against its successor"},
	{LogRaft, "no-gossip", 19, "a keeper whose proposals the log dropped decided again at once, without end"},
	{LogRaft, "default", 158028, "a take by a cordoned member was expected to fill a vacancy that waited for the registrar"},
	{LogRaft, "default", 158046, "an older session with the former owner's name was recorded as that owner"},
	{LogRaft, "everything", 826, "a member that rested from a scope was held to owe it a leader"},
	{LogRaft, "testdata/regressions/826.yaml", 826, "a member that never ended preparing was not elected any more"},
	{LogRaft, "testdata/regressions/4.yaml", 4, "the network lost five renewals in a row by chance, and the member was held to be untroubled"},
	{LogRaft, "no-gossip", 128, "a deposed registrar's duties kept its deadline in the past"},
	{LogRaft, "no-gossip", 162, "the same, while the log was handed over"},
	{LogRaft, "no-gossip", 639, "churn of terms by faults was counted against ElectionSLA"},
	{LogRaft, "no-gossip", 1441, "a slow disk's last write outlasted the fault and was counted against BoundedExpiry"},
	{LogRaft, "no-gossip", 1675, "the same"},
	{LogRaft, "no-gossip", 2652, "the same"},
	{LogRaft, "no-gossip", 2661, "churn of terms by faults was counted against ElectionSLA"},
	{LogRaft, "no-gossip", 3169, "a slow disk's last write outlasted the fault and was counted against BoundedExpiry"},
	{LogRaft, "no-gossip", 5836, "raft takes no proposals while the term is handed to a replica that does not take it"},
	{LogRaft, "node-churn", 5, "the only voter was expected to hand the log over"},
	{LogRaft, "testdata/regressions/2000231.yaml", 2000231, "a member that had crashed was counted as repeating its false claim"},
	{LogRaft, "testdata/regressions/2002180.yaml", 2002180, "a follower whose answer to a snapshot was lost was counted as part of a healthy majority"},
	{LogRaft, "testdata/regressions/2004598.yaml", 2004598, "a fast failover passed over a successor that had been late to prepare"},
	{LogRaft, "testdata/regressions/7152.yaml", 7152, "a follower was held to the promise of a deposed registrar"},
	{LogRaft, "testdata/regressions/7391.yaml", 7391, "a late answer to a check during a write was not kept as evidence of its sender's term"},
	{LogRaft, "testdata/regressions/9795.yaml", 9795, "a registrar was expected to outlast a fence jump on another node"},
	{LogRaft, "testdata/regressions/7700249.yaml", 7700249, "a node counted as long down while its delayed messages still reached the registrar"},
	{LogRaft, "testdata/regressions/8801210.yaml", 8801210, "a late vote discarded the fast timing that the winner had promised"},
	{LogRaft, "testdata/regressions/9900156.yaml", 9900156, "an overtaken acknowledgement kept a simulated member at a silent node"},
	{LogRaft, "testdata/regressions/9900318.yaml", 9900318, "the runner-up was mistaken for the silent leader, which had the same name"},
	{LogRaft, "testdata/regressions/9901501.yaml", 9901501, "a late copy of a resignation brought back a rest that had ended"},
	{LogRaft, "testdata/regressions/12000452.yaml", 12000452, "a restarted follower was expected to vote for a node that had not answered its rollback check"},
	{LogRaft, "default", 53000981, "a request for the old connection and its copy for the new one counted as a repetition without a pause"},
	{LogRaft, "default", 53001003, "the same"},
	{LogRaft, "default", 55000137, "a restored cluster was expected to keep its registrar over links too slow for its election timeout"},
	{LogRaft, "default", 55000424, "a suspicion that late gossip caused was blamed on a pause of all replicas"},
	{LogRaft, "default", 55001241, "a renewal was refused because its leadership began and ended within one turn of the registrar"},
	{LogRaft, "default", 55300740, "a silence that a voter had measured was judged by the slower clock of the new registrar"},
	{LogRaft, "testdata/regressions/394124797.yaml", 394124797, "the wait of a vacant shard began again with each session of its only candidate"},
	{LogRaft, "parked-scopes", 1, "a transfer to a process that had died was expected to go to its restart, which waits for the earlier session"},

	{LogCAS, "no-gossip", 134, "an append meant for a server that is gone was repeated on its successor, for ever"},
	{LogCAS, "store-lost-writes", 1, "a replica that had told of what was lost did not tell of what the jump ended"},
	{LogCAS, "store-fail-overs", 5, "one answer of a superseded server made a replica close the log on the right one"},
	{LogCAS, "store-fail-overs", 20, "the same"},
	{LogCAS, "store-fail-overs", 31, "audit records of entries that were lost were published behind those that were kept"},
	{LogCAS, "store-fail-overs", 75, "a replica vouched for a server by what another one held: an acknowledged command was lost unnoticed"},
	{LogCAS, "store-fail-overs", 234, "the same"},
	{LogCAS, "store-fail-overs", 987, "the same"},
	{LogCAS, "store-lost-writes", 20062, "attestations left on a superseded server were completed, and the log was adopted twice"},
	{LogCAS, "store-lost-writes", 20426, "the same"},
	{LogCAS, "store-quick-fail-overs", 19, "the same"},
	{LogCAS, "store-quick-fail-overs", 9, "the same"},
	{LogCAS, "store-quick-fail-overs", 11, "the same"},
	{LogCAS, "store-quick-fail-overs", 21, "the same"},
	{LogCAS, "store-restarts", 4, "a lost fetch was waited for so long that a server that was back was not asked"},
	{LogCAS, "store-lost-writes", 8, "a stream went on across a jump and kept a leader whose election was lost"},
	{LogCAS, "testdata/regressions/3003734.yaml", 3003734, "a replica that had attested a former server last was expected to use the current one"},
	{LogCAS, "default", 54101120, "a late answer from before the log was accepted on a new server was taken for lost writes"},
	{LogCAS, "default", 55400574, "no time was allowed to see a write that landed after its registrar had crashed"},
	{LogCAS, "default", 55401183, "a term on a superseded server was compared with the terms after a fence jump"},
	{LogCAS, "default", 394128491, "a suspicion that a lost keepalive caused was blamed on a pause of all replicas"},
	{LogCAS, "default", 997886, "a plan moved a named shard and the whole surplus, which interrupted a load within the worker's share"},
	{LogCAS, "default", 63, "a take that was overtaken by the retirement of its scope was expected to find the job's history"},

	{LogDirect, "default", 53200380, "an evicted leader waited for other copies' turns until its session ended"},
	{LogDirect, "default", 55500206, "the same, with many short turns in a row"},
	{LogDirect, "default", 484, "a copy left the queue to a session that had just ended"},
}

func TestSeedsThatOnceFailed(t *testing.T) {
	for _, tr := range regressions {
		s, err := loadScenario(tr.scenario)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range Run(Options{Seed: tr.seed, Scenario: s, Log: tr.log}).Violations {
			t.Errorf("%s over %s, seed %d, which had found that %s:\n%v", tr.scenario, tr.log, tr.seed, tr.found, v)
		}
	}
}

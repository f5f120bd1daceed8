package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRecoveryRepeatsAndDependsOnTheBudget(t *testing.T) {
	d := smallDeployment()
	d.Members, d.Scopes = 20, 600
	run := func(millicores int) ([]Recovery, string) {
		results, report := d.Recover(CPU{Millicores: millicores, Routing: true, CalmWithin: Duration(time.Minute)}, 1)
		if len(report.Violations) > 0 || len(results) != len(d.Triggers()) {
			t.Fatalf("%d millicores: %+v, %v", millicores, results, report.Violations)
		}
		return results, report.Hash
	}
	slow, hash := run(60)
	if again, other := run(60); other != hash || !slices.Equal(again, slow) {
		t.Errorf("one seed gave %+v and %+v", slow, again)
	}
	const paused = 1
	if fast, _ := run(1000); fast[paused].Took >= slow[paused].Took || fast[paused].LostLeases != d.Members {
		t.Errorf("%+v on a core and %+v on 0.06; want less time, and one lost lease for each worker", fast[paused], slow[paused])
	}
}

func TestAnUnfinishedRecoveryDoesNotPass(t *testing.T) {
	s := manyShards()
	if err := s.Lengthen(8 * sec); err != nil {
		t.Fatal(err)
	}
	if v := Run(Options{Seed: 1, Scenario: s}).Violations; len(v) != 1 || !v[0].Unknown {
		t.Errorf("%v, want an undecided Recovery", v)
	}
}

func TestAScenarioMustFitWhileIdle(t *testing.T) {
	s := manyShards()
	s.Members = 100
	if err := s.Validate(); err == nil || !strings.Contains(err.Error(), "that an idle node needs") {
		t.Error(err)
	}
}

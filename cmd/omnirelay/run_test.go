package main

import (
	"testing"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
)

// With default settings, no failure of a mesh run may count as a breach of the SLA.
func TestTheDefaultTTLFitsTheDefaultElectionWindow(t *testing.T) {
	c := config.Default()
	c.Join, c.LeaseDuration = true, meshrun.DefaultTTL // Join includes the failures of the registrar
	for _, gap := range c.Gaps() {
		if gap.Cause == "shards-replaced" { // a run names its scope, so it never waits for more candidates
			continue
		}
		t.Logf("%s: at most %v", gap.Cause, gap.Sum.Worst)
		if gap.Sum.Worst > c.MaxElectionWindow {
			t.Errorf("%s: failover may take %v, which exceeds %v", gap.About, gap.Sum.Worst, c.MaxElectionWindow)
		}
	}
}

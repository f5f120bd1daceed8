package explain

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

func TestExplainNamesPrepareAndKeepsItsOldReasons(t *testing.T) {
	e := &explanation{leader: &core.Token{}, status: registry.ScopeStatus{Ask: &core.Ask{To: "b", Preparing: true}, Successor: 2}}
	for want, c := range map[string]registry.Candidate{
		"it is still running Prepare for this scope": {Session: 2},
		"took longer than Options.PrepareTimeout":    {Session: 3, PrepareFailed: true},
		"it must first prepare or open the shards":   {Session: 3},
	} {
		c.HeldBack = registry.ObstacleOpening
		if reason, clause := e.whyNot(c); reason != "opening" || !strings.Contains(clause, want) {
			t.Errorf("got %s: %s; want %q", reason, clause, want)
		}
	}
}

//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// fillRegistry stores something of every kind in the registry, with members that use the SDK of s and the given TTL.
// It leaves a member running that leads shard/work/0, so that the registry has an open session.
func (c *cluster) fillRegistry(s *source, ttl time.Duration) *member {
	c.t.Helper()
	// These entries exceed the smallest snapshotEntries, so that a snapshot precedes the rest of the log.
	for i := range 60 {
		c.post(fmt.Sprintf("/control/members/spare-%d/cordon", i), object{"why": "maintenance"})
		if i > 1 {
			c.post(fmt.Sprintf("/control/members/spare-%d/uncordon", i), object{})
		}
	}
	c.post("/control/scopes/declare", object{"scopes": []object{
		{"id": "billing/eu", "kind": "job", "labels": object{"region": "eu"}, "preferredMember": "billing-1"},
		{"id": "billing/retired"},
	}})
	c.post("/control/scopes/retire", object{"scopes": []string{"billing/retired"}, "why": "no longer needed"})
	c.changeLeaders(s, "work", ttl)
	leader := c.startMember(s, "leader", "work", shortTTL)
	leader.awaitLeads(0, "shard/work/0")
	return leader
}

// changeLeaders elects two members for the scope shard/NAMESPACE/0 in turn, by resignation, drain, transfer and
// shutdown.
func (c *cluster) changeLeaders(s *source, namespace string, ttl time.Duration) {
	c.t.Helper()
	scope := "shard/" + namespace + "/0"
	c.declare(scope)
	first := c.startMember(s, namespace+"-1", namespace, ttl)
	fence := first.awaitLeads(0, scope)
	first.resign(scope)
	fence = first.awaitLeads(fence, scope)
	second := c.startMember(s, namespace+"-2", namespace, ttl)
	second.awaitCandidacy()
	c.post("/control/members/"+first.id+"/cordon", object{"drain": true})
	fence = second.awaitLeads(fence, scope)
	c.post("/control/members/"+first.id+"/uncordon", object{})
	c.post("/control/transfer", object{"scope": scope, "why": "rotation"})
	fence = first.awaitLeads(fence, scope)
	first.stop()
	second.awaitLeads(fence, scope)
	second.stop()
}

// contents is what a registry must still hold after an upgrade. Fixtures store it as JSON.
type contents struct {
	Scopes []struct {
		ID, Kind, PreferredMember, Failover string
		Labels                              map[string]string
	}
	Cordoned  []string
	Nodes     []struct{ Name, Stage string }
	LastFence uint64
	Records   []object // the audit trail
}

// contents reads the registry from the first node.
func (c *cluster) contents() (all contents) {
	c.t.Helper()
	c.AwaitTrail(patience)
	var members struct {
		Peers []struct {
			ID       string
			Cordoned bool
		}
	}
	for _, path := range []string{"/control/scopes", "/control/nodes", "/control/leaders", "/control/audit?after=0&limit=1000"} {
		must(c.t, json.Unmarshal(c.get(path), &all))
	}
	must(c.t, json.Unmarshal(c.get("/control/peers"), &members))
	for _, m := range members.Peers {
		if m.Cordoned {
			all.Cordoned = append(all.Cordoned, m.ID)
		}
	}
	if len(all.Scopes) == 0 || len(all.Nodes) == 0 || len(all.Cordoned) == 0 || len(all.Records) == 0 || all.LastFence == 0 {
		c.t.Fatalf("a part of the registry is empty: %d scopes, %d nodes, %d cordons, %d audit records, last fence %d",
			len(all.Scopes), len(all.Nodes), len(all.Cordoned), len(all.Records), all.LastFence)
	}
	return all
}

// wantWhole checks that the cluster holds everything that a release stored, and that its next election continues the
// terms, the fencing tokens and the audit trail.
func (c *cluster) wantWhole(stored contents) {
	c.t.Helper()
	if lost := lostContents(stored, c.contents()); lost != "" {
		c.t.Fatalf("the registry differs from what the release stored (-stored +opened):\n%s", lost)
	}
	c.startMember(today, "successor", "work", longTTL).awaitLeads(stored.LastFence, "shard/work/0")
	wantValidTrail(c.t, c.AwaitTrail(patience))
}

// lostContents returns the differences, except for later audit records, higher fencing tokens and new JSON fields.
func lostContents(stored, opened contents) string {
	opened.LastFence = min(opened.LastFence, stored.LastFence)
	opened.Records = slices.Clone(opened.Records[:min(len(opened.Records), len(stored.Records))])
	for i, record := range opened.Records {
		opened.Records[i] = object{}
		for field := range stored.Records[i] {
			opened.Records[i][field] = record[field]
		}
	}
	return cmp.Diff(stored, opened)
}

func wantValidTrail(t *testing.T, trail harness.Trail) {
	t.Helper()
	if err := trail.Verify(); err != nil {
		t.Errorf("the audit trail is invalid: %v", err)
	}
}

func TestContentsCheckFindsLosses(t *testing.T) {
	stored := contents{LastFence: 7, Cordoned: []string{"a"}, Records: []object{{"hash": "1"}, {"hash": "2"}}}
	for name, c := range map[string]struct {
		opened contents
		whole  bool
	}{
		"grown":          {contents{LastFence: 9, Cordoned: []string{"a"}, Records: []object{{"hash": "1", "new": 1}, {"hash": "2"}, {"hash": "3"}}}, true},
		"lower fence":    {contents{LastFence: 6, Cordoned: []string{"a"}, Records: stored.Records}, false},
		"lost cordon":    {contents{LastFence: 7, Records: stored.Records}, false},
		"lost record":    {contents{LastFence: 7, Cordoned: []string{"a"}, Records: stored.Records[:1]}, false},
		"changed record": {contents{LastFence: 7, Cordoned: []string{"a"}, Records: []object{{"hash": "1"}, {"hash": "3"}}}, false},
	} {
		if lost := lostContents(stored, c.opened); (lost == "") != c.whole {
			t.Errorf("%s: got the difference %q", name, lost)
		}
	}
}

//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/omnirelay/leadership/tests/internal/harness"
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

// fillWithWork is [cluster.fillRegistry] for nodes of the last release. It also stores jobs, idle scopes, Leases, assignments,
// zones and drained shards, both before and after the entries that cause a snapshot.
func (c *cluster) fillWithWork(ttl time.Duration) (leader *member, done work) {
	c.t.Helper()
	c.awaitProtocol(c.Nodes[0], lastRelease().protocol)
	store := func(prefix string) {
		c.storeWork(prefix, &done)
		c.storePlacement(prefix)
		c.storeDrainedShards(prefix)
	}
	store("early")
	leader = c.fillRegistry(released, ttl)
	store("late")
	return leader, done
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
	Scopes    []scope
	Cordoned  []string
	Nodes     []struct{ Name, Stage string }
	LastFence uint64
	Records   []object // the audit trail
	Jobs      []object `json:",omitempty"`
	Leases    []object `json:",omitempty"`
	placement
	work
}

type scope struct {
	ID, Kind, PreferredMember, Failover string
	Labels                              map[string]string
	Idle                                bool
	Zones, Cordon                       object `json:",omitempty"`
}

// contents reads the registry from the first node and with the CLI of s, as far as release r could have written it.
func (c *cluster) contents(r release, s *source) (all contents) {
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
	if r.hasJobs() {
		all.Jobs, all.Leases = c.jobs(), c.leases()
		if len(all.Jobs) == 0 || len(all.Leases) == 0 || !slices.ContainsFunc(all.Scopes, func(s scope) bool { return s.Idle }) {
			c.t.Fatalf("the registry lacks jobs, Leases or idle scopes: %d jobs, %d Leases, scopes %v", len(all.Jobs), len(all.Leases), all.Scopes)
		}
	}
	if r.hasPlacement() {
		all.placement = c.placement(s)
	}
	return all
}

// wantWhole checks that the cluster holds everything that a release stored, that it has raised the protocol, and that its next
// election continues the terms, the fencing tokens and the audit trail.
func (c *cluster) wantWhole(r release, stored contents) {
	c.t.Helper()
	for _, n := range c.Nodes {
		c.awaitProtocol(n, protocolOf(c.t, today))
	}
	if lost := lostContents(stored, c.contents(r, today)); lost != "" {
		c.t.Fatalf("the registry differs from what the release stored (-stored +opened):\n%s", lost)
	}
	c.startMember(today, "successor", "work", longTTL).awaitLeads(stored.LastFence, "shard/work/0")
	wantValidTrail(c.t, c.AwaitTrail(patience))
}

// lostContents returns the differences, except for later audit records, higher fencing tokens, new JSON fields, and
// idle scopes whose removal is in the audit trail. A fixture's idle scopes are due a minute after the nodes start.
func lostContents(stored, opened contents) string {
	later := opened.Records[min(len(opened.Records), len(stored.Records)):]
	collected := func(s scope) bool {
		return s.Idle && slices.ContainsFunc(later, func(record object) bool {
			return record["scope"] == s.ID && strings.HasSuffix(fmt.Sprint(record["kind"]), "SCOPE_RETIRED") && record["reason"] == "idle"
		})
	}
	stored.Scopes = slices.DeleteFunc(slices.Clone(stored.Scopes), collected)
	opened.Scopes = slices.DeleteFunc(slices.Clone(opened.Scopes), collected)
	opened.Records = opened.Records[:len(opened.Records)-len(later)]
	opened.LastFence = min(opened.LastFence, stored.LastFence)
	if reflect.DeepEqual(stored.Records, opened.Records) { // cmp.Diff is far slower
		stored.Records, opened.Records = nil, nil
	}
	return cmp.Diff(stored, opened, cmpopts.EquateEmpty(), cmp.AllowUnexported(contents{}), cmpopts.IgnoreTypes(work{}), ignoreNewFields)
}

// ignoreNewFields ignores the fields that only the second of two JSON objects has.
var ignoreNewFields = cmp.FilterPath(func(path cmp.Path) bool {
	field, ok := path.Last().(cmp.MapIndex)
	if !ok || path.Index(-2).Type() != reflect.TypeFor[object]() {
		return false
	}
	stored, _ := field.Values()
	return !stored.IsValid()
}, cmp.Ignore())

func wantValidTrail(t *testing.T, trail harness.Trail) {
	t.Helper()
	if err := trail.Verify(); err != nil {
		t.Errorf("the audit trail is invalid: %v", err)
	}
}

func TestContentsCheckFindsLosses(t *testing.T) {
	sample := func() contents {
		return contents{
			LastFence: 7, Cordoned: []string{"a"}, Records: []object{{"hash": "1"}, {"hash": "2"}},
			Scopes:    []scope{{ID: "declared"}, {ID: "job", Idle: true}},
			Jobs:      []object{{"completedKeys": []any{"v1", "v2"}, "lastRun": object{"result": "failed"}}},
			Leases:    []object{{"metadata": object{"uid": "1"}}},
			placement: placement{Assignments: []assignment{{Scope: "declared", Process: "web-1"}}, DrainedZones: []string{"eu-c"}},
		}
	}
	collect := func(c *contents, i int) {
		c.Records = append(c.Records, object{"kind": "SCOPE_RETIRED", "scope": c.Scopes[i].ID, "reason": "idle"})
		c.Scopes = slices.Delete(c.Scopes, i, i+1)
	}
	for name, c := range map[string]struct {
		change func(c *contents)
		whole  bool
	}{
		"higher fence":             {func(c *contents) { c.LastFence++ }, true},
		"later record":             {func(c *contents) { c.Records = append(c.Records, object{"hash": "3"}) }, true},
		"new field":                {func(c *contents) { c.Records[0]["new"], c.Jobs[0]["lastRun"].(object)["new"] = 1, 1 }, true},
		"collected idle scope":     {func(c *contents) { collect(c, 1) }, true},
		"collected declared scope": {func(c *contents) { collect(c, 0) }, false},
		"lost idle scope":          {func(c *contents) { c.Scopes = c.Scopes[:1] }, false},
		"scope no longer idle":     {func(c *contents) { c.Scopes[1].Idle = false }, false},
		"lower fence":              {func(c *contents) { c.LastFence-- }, false},
		"lost cordon":              {func(c *contents) { c.Cordoned = nil }, false},
		"lost record":              {func(c *contents) { c.Records = c.Records[:1] }, false},
		"changed record":           {func(c *contents) { c.Records[1]["hash"] = "3" }, false},
		"lost job":                 {func(c *contents) { c.Jobs = nil }, false},
		"lost key":                 {func(c *contents) { c.Jobs[0]["completedKeys"] = []any{"v2"} }, false},
		"lost result":              {func(c *contents) { c.Jobs[0]["lastRun"] = object{} }, false},
		"changed assignment":       {func(c *contents) { c.Assignments[0].Process = "" }, false},
		"lost drain of a zone":     {func(c *contents) { c.DrainedZones = nil }, false},
		"lost Lease":               {func(c *contents) { c.Leases = nil }, false},
		"changed Lease":            {func(c *contents) { c.Leases[0]["metadata"] = object{"uid": "2"} }, false},
	} {
		opened := sample()
		c.change(&opened)
		if lost := lostContents(sample(), opened); (lost == "") != c.whole {
			t.Errorf("%s: got the difference %q", name, lost)
		}
	}
}

package config

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func TestZonesApplyToScopesAndToEveryShard(t *testing.T) {
	c, problems := load(least + `    scopes: [plain, {id: billing, ledBy: members, zones: {label: rack, spread: true}}]
    shards: [{namespace: orders, ids: [a, b], zones: {order: [eu-a, eu-b], stableFor: 1m}}]
`)
	if c == nil {
		t.Fatal(problems)
	}
	all := c.DeclaredScopes()
	if p := all[1].Placement; all[0].Placement != nil || p.Label != "rack" || !p.Spread || core.StableFor(p) != core.DefaultStableFor {
		t.Errorf("the scopes are %v", all[:2])
	}
	for _, shard := range all[2:] {
		if p := shard.Placement; p.Label != "zone" || strings.Join(p.Values, " ") != "eu-a eu-b" || core.StableFor(p) != time.Minute {
			t.Errorf("a shard is %v", shard)
		}
	}
}

func TestInvalidZonesAndAssignsNameTheirKey(t *testing.T) {
	const grant = "access: {grants: [{match: 'subject:CN=a', roles: [mesh.member], member: a, scopes: [{id: a, assigns: ["
	for text, want := range map[string]string{
		"scopes: [{id: a, zones: {stableFor: 1m}}]":                               "scopes[0].zones: states no preference",
		"scopes: [{id: a, zones: {order: [x, x]}}]":                               "scopes[0].zones.order",
		"scopes: [{id: a, zones: {spread: true, label: 'a b'}}]":                  "scopes[0].zones.label",
		"shards: [{namespace: n, ids: [a], zones: {order: [x], stableFor: 25h}}]": "shards[0].zones.stableFor",
		grant + "'shard/*/x']}]}]}":                                               "assigns[0]",
		grant + strings.Repeat("a, ", 64) + "a]}]}]}":                             "at most 64",
	} {
		if _, problems := load(least + "    " + text + "\n"); !strings.Contains(problems, want) {
			t.Errorf("%s: got %q, want %q", text, problems, want)
		}
	}
}

func TestStableForMayBeZero(t *testing.T) {
	c, problems := load(least + `    scopes: [{id: a, zones: {spread: true, stableFor: 0}}]
    shards: [{namespace: orders, ids: [a], zones: {order: [eu-a], stableFor: 0s}}]
`)
	if c == nil {
		t.Fatal(problems)
	}
	if all := c.DeclaredScopes(); core.StableFor(all[0].Placement) != 0 || core.StableFor(all[1].Placement) != 0 {
		t.Errorf("the scopes are %v", all)
	}
}

func TestAListFromTheEnvironmentDoesNotInheritStableFor(t *testing.T) {
	c, problems := load(least+"    scopes: [{id: a, zones: {spread: true, stableFor: 0}}]\n", "MESH_LEADERSHIP__SCOPES=[{id: b, zones: {spread: true}}]")
	if c == nil {
		t.Fatal(problems)
	}
	if got := core.StableFor(c.DeclaredScopes()[0].Placement); got != core.DefaultStableFor {
		t.Errorf("stableFor is %v, want the default", got)
	}
}

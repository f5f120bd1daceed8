//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
)

// TestReleasedSDK runs members that were compiled with the last release's SDK against today's node.
func TestReleasedSDK(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, localcluster.Settings{})
	c.start(today)
	m := c.startMember(released, "old", "jobs", longTTL)
	scopes := shards("jobs", 1201)
	first, second := scopes[0], scopes[1]

	// Gaining a scope ends no other leadership, even when the list of scopes needs several messages.
	c.declare(first)
	m.awaitLeads(0, first)
	c.declare(second)
	fence := m.awaitLeads(0, second)
	for batch := range slices.Chunk(scopes[2:], 400) {
		c.declare(batch...)
	}
	m.awaitLeads(0, scopes...)
	m.wantLost()

	// A resignation reaches the registry, and ends no other leadership.
	m.resign(second)
	m.awaitLeads(fence, second)
	m.wantLost(fmt.Sprintf("lost %s %d resigned", second, fence))

	c.changeLeaders(released, "work", longTTL)
	m.stop()
	wantValidTrail(t, c.AwaitTrail(patience))
}

// TestReleasedCLI runs the last release's omnirelay against today's node.
func TestReleasedCLI(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, localcluster.Settings{Leadership: longLeases})
	c.start(today)
	const scope = "shard/jobs/0"
	c.declare(scope)
	a := c.startMember(today, "a", "jobs", longTTL)
	fence := a.awaitLeads(0, scope)
	b := c.startMember(today, "b", "jobs", longTTL)
	b.awaitCandidacy()

	c.omnirelay(released, "mesh", "leaders", "transfer", "--scope", scope, "--to", b.id)
	fence = b.awaitLeads(fence, scope)
	c.omnirelay(released, "mesh", "leaders", "resign", "--scope", scope)
	fence = a.awaitLeads(fence, scope)
	c.omnirelay(released, "mesh", "peers", "drain", a.id)
	b.awaitLeads(fence, scope)
	c.omnirelay(released, "mesh", "leaders", "rebalance", "--dry-run")

	// With the three scopes of the node, there are 1,201 leaders: more than one page.
	for batch := range slices.Chunk(shards("jobs", 1198)[1:], 400) {
		c.declare(batch...)
	}
	b.awaitLeads(0, shards("jobs", 1198)...)
	c.omnirelay(released, "mesh", "peers", "uncordon", a.id)
	for field, list := range map[string]struct {
		command []string
		want    int
	}{
		"tokens":  {[]string{"leaders", "status"}, 1201},
		"peers":   {[]string{"peers", "list"}, 3},
		"nodes":   {[]string{"nodes", "list"}, 1},
		"records": {[]string{"leaders", "audit", "--after", "0", "--limit", "1100"}, 1100},
	} {
		var answer object
		must(t, json.Unmarshal([]byte(c.omnirelay(released, slices.Concat([]string{"mesh"}, list.command, []string{"-o", "json"})...)), &answer))
		if got, _ := answer[field].([]any); len(got) != list.want {
			t.Errorf("%v lists %d %s, want %d", list.command, len(got), field, list.want)
		}
	}
	c.omnirelay(released, "mesh", "leaders", "audit", "--after", "0", "--verify")
}

// shards returns the ids of the first n shards of a namespace.
func shards(namespace string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprintf("shard/%s/%d", namespace, i))
	}
	return ids
}

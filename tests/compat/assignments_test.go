//go:build compat

package compat_test

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// placement is the part of [contents] that needs [release.hasPlacement].
type placement struct {
	Assignments  []assignment `json:",omitempty"`
	DrainedZones []string     `json:",omitempty"`
}

type assignment struct {
	Scope, MemberID, Process, CoordinatorScope, AssignedAt string
	CoordinatorFence                                       uint64
}

// grantAssignments lets members act as a coordinator. Call it before the nodes start.
func (c *cluster) grantAssignments() {
	c.t.Helper()
	c.settings.Leadership = strings.Replace(c.settings.Leadership, `scopes: ["*"]`, `scopes: ["*", {id: coordinator, assigns: ["*"]}]`, 1)
	must(c.t, c.local.Configure(c.settings))
}

// storePlacement lets the CLI of the last release store a zone preference, the drain of a zone, the cordon of a process, and an
// assignment to a process. All names contain prefix.
func (c *cluster) storePlacement(prefix string) {
	c.t.Helper()
	scope := prefix + "/placed"
	c.omnirelay(released, "mesh", "scopes", "declare", scope, "--zones", "eu-a,eu-b", "--stable-for", "2m")
	c.omnirelay(released, "mesh", "scopes", "declare", prefix+"/spread", "--spread", "--zone-label", "rack")
	assigned, spare := c.startProcess(released, scope, prefix+"-assigned", "eu-b"), c.startProcess(released, prefix+"/spare", prefix+"-spare", prefix+"-drained")
	assigned.awaitFence()
	spare.awaitFence()
	c.wantCode(0, c.meshRun(released, "coordinator", nil, released.program(c.t, "omnirelay"), "mesh", "assignments", "set", scope+"="+prefix+"-assigned"))
	c.omnirelay(released, "mesh", "peers", "cordon", prefix+"-spare")
	c.omnirelay(released, "mesh", "zones", "drain", prefix+"-drained", "--no-wait")
	for _, p := range []*call{assigned, spare} {
		p.tell("")
		c.wantCode(0, p)
	}
}

// storeDrainedShards lets workers of the last release own and drain shards. The shards then remember their former owners.
func (c *cluster) storeDrainedShards(service string) {
	c.t.Helper()
	cmd := exec.Command(released.tool(c.t, "drain"), service)
	cmd.Env = c.environment()
	c.wantCode(0, c.startCall(cmd))
}

// startProcess starts a named process in a zone. It campaigns for a scope, and ends when it leads and its input has ended.
func (c *cluster) startProcess(s *source, scope, name, zone string) *call {
	c.t.Helper()
	return c.meshRun(s, scope, []string{"--name", name, "--zone", zone}, "sh", "-c", `echo leading "$LEADERSHIP_FENCE"; exec cat`)
}

// awaitProcess waits until the CLI of s lists a process as a candidate for a scope.
func (c *cluster) awaitProcess(s *source, scope, name string) {
	c.t.Helper()
	harness.Await(c.t, patience, name+" campaigns", func() error {
		var listed struct{ Processes []struct{ Name string } }
		c.readJSON(s, &listed, "peers", "processes", "--scope", scope)
		if !slices.Contains(listed.Processes, struct{ Name string }{name}) {
			return fmt.Errorf("the candidates are %v", listed.Processes)
		}
		return nil
	})
}

// placement reads the assignments and the drained zones with the CLI of s.
func (c *cluster) placement(s *source) (all placement) {
	c.t.Helper()
	var listed struct {
		Zones []struct {
			Name    string
			Drained bool
		}
	}
	c.readJSON(s, &all, "assignments", "list")
	c.readJSON(s, &listed, "zones", "list")
	for _, zone := range listed.Zones {
		if zone.Drained {
			all.DrainedZones = append(all.DrainedZones, zone.Name)
		}
	}
	if len(all.Assignments) == 0 || all.Assignments[0].Process == "" || len(all.DrainedZones) == 0 {
		c.t.Fatalf("the registry lacks assignments to processes or drained zones: %+v", all)
	}
	return all
}

// wantPlacementContinues checks that the assignment of [cluster.storePlacement] takes its scope from a process in the
// preferred zone. Both use the CLI of s.
func (c *cluster) wantPlacementContinues(s *source, prefix string) {
	c.t.Helper()
	other := c.startProcess(s, prefix+"/placed", prefix+"-other", "eu-a")
	other.awaitFence()
	assigned := c.startProcess(s, prefix+"/placed", prefix+"-assigned", "eu-b")
	assigned.awaitFence()
	other.awaitExit()
	assigned.tell("")
	c.wantCode(0, assigned)
}

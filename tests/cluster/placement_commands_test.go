package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// placer types the commands of docs/operate/moving.md.
type placer struct {
	t       *testing.T
	cluster string // the path of the cluster file
}

// types runs a command line, and wants an exit code and a pattern in its output.
func (p placer) types(code int, line, pattern string) string {
	p.t.Helper()
	out, err := p.try(code, line, pattern)
	if err != nil {
		p.t.Fatal(err)
	}
	return out
}

// awaits repeats a command line until it gives an exit code and a pattern.
func (p placer) awaits(code int, line, pattern string) (out string) {
	p.t.Helper()
	harness.Await(p.t, 15*time.Second, pattern, func() (err error) {
		out, err = p.try(code, line, pattern)
		return err
	})
	return out
}

func (p placer) try(code int, line, pattern string) (string, error) {
	cmd := harness.Omnirelay(strings.Fields(line)...)
	cmd.Env = append(os.Environ(), client.ClusterVariable+"="+p.cluster)
	out, _ := cmd.CombinedOutput() // the exit code is compared
	if got := cmd.ProcessState.ExitCode(); got != code || !regexp.MustCompile("(?m)"+pattern).Match(out) {
		return "", fmt.Errorf("omnirelay %s: exit code %d, want %d and %s:\n%s", line, got, code, pattern, out)
	}
	return string(out), nil
}

// start runs a process of member-1 that campaigns for scopes until it is closed.
func (p placer) start(name, zone string, scopes ...string) *client.Client {
	p.t.Helper()
	file, err := client.FindCluster(p.cluster)
	if err != nil {
		p.t.Fatal(err)
	}
	c, err := client.New(client.Options{
		Endpoints: file.Endpoints(), TLS: file.Member(), Logger: slog.New(slog.DiscardHandler),
		Process: name, Labels: map[string]string{"zone": zone}, TTL: time.Minute,
	})
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = c.Close() })
	var all []client.Scope
	for _, id := range scopes {
		all = append(all, client.Scope{ID: id})
	}
	go func() {
		_ = c.Run(p.t.Context(), all, func(ctx context.Context, _ client.Token) error { // until Close
			<-ctx.Done()
			return nil
		})
	}()
	for _, id := range scopes {
		p.awaits(0, "mesh peers processes --scope "+id, "^member-1/"+name+" +alive +"+zone+" ")
	}
	return c
}

// TestPlacementCommands runs two processes with one certificate, in two zones.
func TestPlacementCommands(t *testing.T) {
	t.Parallel()
	dev := harness.StartDev(t)
	dev.Cluster.AwaitSettled(harness.StartWithin)
	p := placer{t, dev.Manifest}
	p.types(0, "mesh scopes declare orders/1 orders/2", "is declared")
	p.start("web-1", "eu-a", "orders/1", "orders/2")
	second := p.start("web-2", "eu-b", "orders/1", "orders/2")
	addressProcesses(p)
	assignScopes(p)
	useZones(p)

	p.types(0, "mesh run --scope boss --name cron-1 --zone eu-c -- "+harness.Omnirelay().Path+" mesh peers list", `^member-1/cron-1 +alive +eu-c `)
	for _, line := range []string{"peers list", "scopes list", "nodes list", "leaders audit", "assignments list", "zones list"} {
		for row := range strings.Lines(p.types(0, "mesh "+line, "^[A-Z]+  ")) {
			if strings.HasPrefix(row, " ") {
				t.Errorf("mesh %s continues a row on a second line in a pipe: %s", line, row)
			}
		}
	}
	p.awaits(0, "mesh nodes list", `(^node-\d +voter +(yes|-) +yes +\d+ +-\n){3}`)

	p.types(0, "mesh run --scope boss -- "+harness.Omnirelay().Path+" mesh assignments set orders/2=web-2", "of 1 assignment changed")
	if err := second.Close(); err != nil {
		t.Fatal(err)
	}
	p.awaits(0, "mesh assignments list --unmet", `^orders/2 +member-1/web-2 +\d+ +absent +member-1/web-1\nabsent: `)
	p.types(0, "mesh assignments clear orders/1 orders/2", "^1 of 2 assignments changed$")

	assignAJob(p)

	// Rebalancing would soon give the scope to boss-1, but it skips a scope that an operator has placed.
	p.types(0, "mesh leaders transfer --scope global-control --to node-2", "node-2")
	p.start("boss-1", "eu-a", "global-control")
	p.awaits(1, "status", "the node node-2 leads global-control .* member-1/boss-1 waits for it\n.*ledBy: members")
}

func addressProcesses(p placer) {
	p.awaits(0, "status", "; 4 members, 4 healthy\n5 processes, 5 healthy$")
	p.types(0, "mesh peers list", `^member-1/web-1 +alive +eu-a +- +\d\nmember-1/web-2 +alive +eu-b +- +\d\nnode-1 +alive `)
	p.types(0, "mesh leaders transfer --scope orders/1 --to member-1/web-1", "member-1/web-1")
	p.types(0, "mesh leaders resign --scope orders/1", "^orders/1 moved from member-1/web-1 to member-1/web-2 ")
	p.types(0, "mesh leaders transfer --scope orders/1 --to web-1", "^orders/1 moved from member-1/web-2 to member-1/web-1 ")
	p.types(0, "mesh leaders explain --scope orders/1", "(?s)web-1.*web-2")
	p.types(0, "mesh leaders explain --scope orders/1 --at 0s", "web-1")

	p.types(0, "mesh peers drain web-1", "^member-1/web-1 is drained")
	p.types(0, "mesh peers list", `^member-1/web-1 +alive +eu-a +drained +0\nmember-1/web-2 +alive +eu-b +- +2$`)
	p.awaits(0, "status", "^5 processes, 4 healthy; cordoned: member-1/web-1$")
	p.types(1, "mesh leaders transfer --scope orders/1 --to web-1", "uncordon member-1/web-1")
	p.types(0, "mesh peers cordon member-1", "is cordoned")
	p.types(0, "mesh peers uncordon member-1", "still excludes member-1/web-1$")
	p.types(0, "mesh peers uncordon web-1", "is eligible again")
	p.types(1, "mesh peers drain member-1/web-9", "member-1/web-9 has no live session")
	p.types(1, "mesh peers uncordon web-9", "name it as MEMBER/web-9$")
	p.types(0, "mesh peers uncordon web-9 --force", "^no member web-9 is known or cordoned; .* MEMBER/web-9$")
	p.types(0, "mesh peers cordon absent --force", "is cordoned")
	p.types(0, "mesh peers uncordon absent", "is eligible again")
}

func assignScopes(p placer) {
	plan := filepath.Join(p.t.TempDir(), "plan")
	if err := os.WriteFile(plan, []byte("# a plan\norders/1 web-1\n\norders/2=member-1/web-1\n"), 0o600); err != nil {
		p.t.Fatal(err)
	}
	p.types(0, "mesh run --scope boss -- "+harness.Omnirelay().Path+" mesh assignments set --file "+plan, "^2 of 2 assignments changed")
	const bothMet = `^orders/1 +member-1/web-1 +(\d+) +met +-\norders/2 +member-1/web-1 +\d+ +met +-$`
	fence := regexp.MustCompile("(?m)" + bothMet).FindStringSubmatch(p.awaits(0, "mesh assignments list", bothMet))[1]
	p.types(0, "mesh leaders audit --scope orders/1", `ASSIGNED .* boss@`+fence)

	// That coordinator has ended.
	stale := " --coordinator boss --fence " + fence
	p.types(1, "mesh assignments set orders/1=web-2"+stale, "stale.*nothing was assigned[^;]*; `.*` shows who leads")
	p.types(1, "mesh assignments clear orders/1"+stale, "stale.*nothing was assigned[^;]*; `.*` shows who leads")
	p.types(0, "mesh assignments list", bothMet)
	p.types(0, "mesh assignments clear orders/*", "^2 of 2 assignments changed$")
	p.types(1, "mesh scopes cordon nothing/*", "no declared scope matches")
	p.types(0, "mesh scopes cordon orders/*", "orders/1.*cordoned, and without a leader")
	p.types(0, "mesh scopes uncordon orders/*", "orders/1.*not cordoned any more")
}

// assignAJob checks that an assignment does not turn the time between the runs of a job into a problem.
func assignAJob(p placer) {
	self := harness.Omnirelay().Path
	p.types(0, "mesh run --name ja --scope billing/k --once-per 1h -- "+self+" mesh jobs list", "^billing/k ")
	p.awaits(0, "mesh run --scope boss -- "+self+" mesh assignments set billing/k=member-1/ja", `billing/k=member-1/ja is not met \(absent: `)
	p.awaits(0, "status", "with a leader, 2 idle;")
	p.awaits(0, "mesh run --name jb --scope billing/k --once later -- "+self+" status -o json", `(?s)("unmetAssignmentCount": *0\b.*){3}`)
	p.types(0, "mesh assignments clear billing/k", "^1 of 1 assignment changed$")
	p.awaits(0, "status", "with a leader, 2 idle;")
}

func useZones(p placer) {
	p.types(0, "mesh scopes declare orders/* --zones eu-b,eu-a --stable-for 0s", "^2 scopes declared")
	p.types(0, "mesh scopes declare shard/mesh.demo/* --spread", "^64 scopes declared")
	p.types(0, "mesh scopes list -o wide", "^orders/1 .* eu-b>eu-a ")
	p.types(0, "mesh leaders rebalance", "")
	p.awaits(0, "mesh zones list", `^eu-b +zone +1 +2 +-$`)

	p.types(1, "mesh zones drain eu-x", "no process has the label zone=eu-x")
	p.types(0, "mesh zones drain eu-b", "^eu-b is drained: 2 scopes moved")
	p.awaits(0, "mesh zones list", `^eu-b +zone +1 +0 +drained$`)
	p.awaits(0, "status", "^note: zone eu-b is drained.*zones undrain eu-b")
	p.awaits(0, "mesh peers list", `^member-1/web-2 +alive +eu-b +its zone is drained +0$`)
	p.types(0, "mesh zones undrain eu-b", "^the drain of eu-b has ended")
	p.types(0, "mesh zones undrain eu-b", "^eu-b was not drained")
	p.types(0, "mesh leaders rebalance", "")
	p.awaits(0, "mesh zones list", `^eu-b +zone +1 +2 +-$`)
	p.types(0, "mesh scopes declare orders/* --no-zones", "preference none$")
}

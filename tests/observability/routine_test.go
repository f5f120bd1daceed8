//go:build setup

package observability_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// routine is an operator who maintains a healthy cluster.
type routine struct {
	*story
	c    *harness.Cluster
	load *load
	all  []*harness.Node // including those that have been removed
}

// TestRoutineOperationsRaiseNoAlarm runs every routine operation under load. No node may log an error, and no alert
// may fire. Add each new routine operation here.
func TestRoutineOperationsRaiseNoAlarm(t *testing.T) {
	for _, store := range []string{harness.Raft, string(storeserver.Redis)} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, harness.Options{Store: store, Settings: grants, Gossip: true})
			r := &routine{story: &story{t: t, prometheus: scrape(t, c), began: time.Now()}, c: c, all: slices.Clone(c.Nodes)}
			r.load = newLoad(t, c, c.Nodes[0])
			stopReading := r.keepReading()
			r.manageScopes()
			r.runJobs()
			r.meetFloor()
			r.moveRegistrar()
			r.maintainNodes()
			if store == harness.Raft {
				r.changeNodes()
			}
			stopReading()
			c.AwaitSettled(harness.StartWithin)
			r.checkAlerts()
			r.checkLogs()
		})
	}
}

// omnirelay runs a command as the cluster's administrator.
func (r *routine) omnirelay(format string, args ...any) {
	r.t.Helper()
	cmd := harness.Omnirelay(strings.Fields(fmt.Sprintf(format, args...))...)
	cmd.Dir, cmd.Env = r.t.TempDir(), append(os.Environ(), "OMNIRELAY_CLUSTER="+r.c.ManifestPath())
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%v: %v\n%s", cmd.Args[1:], err, out)
	}
}

// keepReading sends linearizable reads to every node, so that some are under way when the registrar changes.
func (r *routine) keepReading() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var readers sync.WaitGroup
	for _, n := range r.c.Nodes {
		readers.Go(func() {
			for pace := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-pace {
				_, _ = n.Get("/control/leaders?linearizable=true&scope=" + core.GlobalControl) // the node may be restarting
			}
		})
	}
	r.t.Cleanup(readers.Wait)
	return func() { cancel(); readers.Wait() }
}

func (r *routine) manageScopes() {
	leader := r.c.AwaitSettled(harness.StartWithin).ByScope[core.GlobalControl].LeaderID
	r.omnirelay("mesh leaders transfer --scope global-control --to %s", r.c.Others(r.c.Node(leader))[0].ID)
	r.omnirelay("mesh leaders resign --scope global-control")
	r.omnirelay("mesh peers cordon node-2")
	r.omnirelay("mesh peers drain node-2")
	r.omnirelay("mesh peers uncordon node-2")
	r.omnirelay("mesh leaders rebalance --dry-run")
	r.omnirelay("mesh scopes declare spare")
	r.omnirelay("mesh scopes retire spare")
	r.omnirelay("mesh leaders audit --verify")
}

func (r *routine) runJobs() {
	r.load.runJob(func() {})
	r.omnirelay("mesh jobs done --scope job/report by-hand")
	r.omnirelay("mesh jobs forget --scope job/report by-hand")
}

// meetFloor has a guard's floor refuse a valid leader, which resigns and leads again.
func (r *routine) meetFloor() {
	member := r.load.member("nightly-1")
	ctx, cancel := context.WithTimeout(r.t.Context(), harness.Within(harness.StartWithin))
	defer cancel()
	first := uint64(0)
	_ = member.Run(ctx, []client.Scope{{ID: nightly}}, func(_ context.Context, token client.Token) error {
		if first != 0 {
			cancel()
			return nil
		}
		first = token.Fence
		return &core.StaleError{Scope: nightly, Fence: token.Fence, Required: token.Fence + 1}
	})
	if ctx.Err() != context.Canceled {
		r.t.Fatalf("the refused leader was not elected again: %v", ctx.Err())
	}
	must(r.t, member.Close())
	r.omnirelay("mesh scopes retire %s", nightly)
}

func (r *routine) moveRegistrar() {
	for range 8 { // more than registrar-unstable allows without an operator
		from := r.c.AwaitRegistrar(harness.StartWithin)
		r.omnirelay("mesh nodes move-registrar")
		harness.Await(r.t, harness.StartWithin, "another registrar", func() error {
			if now := r.c.Registrar(); now == nil || now == from {
				return fmt.Errorf("%s has no successor yet", from.ID)
			}
			return nil
		})
	}
}

// maintainNodes renews each node's certificate, reloads the node, backs it up and restarts it.
func (r *routine) maintainNodes() {
	for _, n := range r.c.Nodes {
		pair, err := r.c.Authority.IssueNode(n.ID, "127.0.0.1", "localhost")
		must(r.t, err)
		settings, err := config.Load(n.Config, nil)
		must(r.t, err)
		must(r.t, pair.Save(settings.TLS.Cert, settings.TLS.Key))
		size := n.LogSize()
		n.Signal(syscall.SIGHUP)
		n.AwaitLogged(size, "configuration reloaded")
		backup := harness.Leaderd("backup", "--config", n.Config, filepath.Join(r.t.TempDir(), "registry.backup"))
		if out, err := backup.CombinedOutput(); err != nil {
			r.t.Fatalf("backup of %s: %v\n%s", n.ID, err, out)
		}
		n.Terminate()
		if code := n.AwaitExit(harness.StartWithin); code != 0 {
			r.t.Fatalf("%s exited with code %d", n.ID, code)
		}
		n.Start()
		r.c.AwaitSettled(harness.StartWithin)
	}
}

// changeNodes adds a node, replaces it and removes its successor. Prometheus scrapes neither.
func (r *routine) changeNodes() {
	fourth := r.c.Join("node-4", r.c.Nodes[0])
	r.omnirelay("mesh nodes add node-4 --peer %s", fourth.Peer)
	fifth := r.c.Join("node-5", r.c.Nodes[0])
	r.omnirelay("mesh nodes replace node-4 --by node-5 --peer %s", fifth.Peer)
	r.omnirelay("mesh nodes remove node-5")
	for _, n := range []*harness.Node{fourth, fifth} {
		n.AwaitExit(harness.StartWithin)
		r.c.Leave(n)
		r.all = append(r.all, n)
	}
}

// checkAlerts waits until no alert is pending, and checks that none has fired.
func (r *routine) checkAlerts() {
	r.await("every node scraped", `sum(mesh_leadership_ready and timestamp(up) > `+fmt.Sprint(time.Now().Unix()+1)+`)`, 3)
	r.await("no alert pending", `count(ALERTS{alertstate="pending"}) or vector(0)`, 0)
	fired, err := r.prometheus.over(`ALERTS{alertstate="firing"}`, r.began)
	must(r.t, err)
	for _, alert := range fired {
		r.t.Errorf("an alert fired: %v", alert.Metric)
	}
}

var alarming = regexp.MustCompile(`(?m)^.*("level":"ERROR"|"alarm":).*$`)

func (r *routine) checkLogs() {
	for _, n := range r.all {
		text := string(contents(r.t, n.Log))
		if !strings.Contains(text, `"level":"INFO"`) {
			r.t.Fatalf("the log of %s has an unknown format: %.300s", n.ID, text)
		}
		for _, line := range alarming.FindAllString(text, 5) {
			r.t.Errorf("%s logged %s", n.ID, line)
		}
	}
}

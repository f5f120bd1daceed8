//go:build compat && linux

package compat_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/judge"
)

var (
	faultSeeds = flag.String("seeds", "", "the seeds of TestFaults, such as 3,10..19")
	faultLogs  = flag.String("logs", "", "the directory in which TestFaults saves every call and message of each seed")
)

// firstMixedSeed begins the seeds that repeat those from 0 on in the middle of an upgrade. On a cluster, one or two nodes and
// all players are of the last release, and a restart swaps each node's release. In direct mode, the last release creates the
// registry, and the players alternate.
const firstMixedSeed = 4000

// onCluster stands for three nodes with Raft. The other registries are in direct mode.
const onCluster storeserver.Kind = "cluster"

var faultRegistries = []storeserver.Kind{storeserver.Postgres, storeserver.Redis, onCluster, storeserver.Etcd}

// TestFaults runs the locks and jobs of every client under faults, and applies the rules of package judge. A seed's
// last digit chooses one of the [troubles], and 40 seeds in a row combine each with each registry. The seeds from
// [firstFarSeed] on play [trial.distance] instead, those from [firstForgottenSeed] on [trial.forgotten], and those from
// [firstHoldersSeed] on [trial.holders]; see also [firstMixedSeed].
// A seed fixes the calls and faults, but not how the processes interleave.
func TestFaults(t *testing.T) {
	if *faultSeeds == "" {
		t.Skip("needs -seeds; the CI step faults passes them")
	}
	for _, seed := range parseSeeds(t, *faultSeeds) {
		round, n := seed%firstMixedSeed/len(troubles), seed%len(troubles)
		trouble, kind := troubles[n], faultRegistries[(round+n)%len(faultRegistries)]
		sources := []*source{today}
		switch {
		case seed >= firstMixedSeed:
			sources = []*source{released, today}
		case seed >= firstHoldersSeed:
			trouble, kind = holdersTrouble(seed - firstHoldersSeed)
		case seed >= firstForgottenSeed:
			trouble, kind = forgottenTrouble(seed - firstForgottenSeed)
		case seed >= firstFarSeed:
			trouble, kind = farTrouble(seed - firstFarSeed)
		}
		var commands []map[language][]string
		for _, s := range sources {
			commands = append(commands, s.playerCommands(t))
		}
		if kind == onCluster {
			commands = commands[:1] // Clients need nodes that are at least as new.
		}
		t.Run(fmt.Sprintf("%d-%s-%s", seed, trouble.name, kind), func(t *testing.T) {
			t.Parallel()
			r := &trial{source: sources[0], sources: sources, commands: commands, group: newGroup(t), Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
			r.startRegistry(t, kind, trouble)
			r.run(trouble.play)
		})
	}
}

func parseSeeds(t *testing.T, list string) (seeds []int) {
	t.Helper()
	for part := range strings.SplitSeq(list, ",") {
		ends := strings.SplitN(part, "..", 2)
		first, firstErr := strconv.Atoi(ends[0])
		last, lastErr := strconv.Atoi(ends[len(ends)-1])
		if firstErr != nil || lastErr != nil || first < 0 || last < first {
			t.Fatalf("invalid -seeds %q: want numbers and ranges, such as 3,10..19", list)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

// A trial is the run of one seed.
type trial struct {
	*cluster
	*rand.Rand
	journal
	group      group
	source     *source                 // of the operator's commands
	sources    []*source               // of the nodes, in turn
	starts     int                     // of nodes
	commands   []map[language][]string // of the players, in turn
	server     *storeserver.Server     // nil on a cluster
	proxies    []*storeserver.Proxy    // between the players and the registry, or the nodes and their store
	env        []string                // of the players
	nearEnv    []string                // the same without the proxies
	roundTrip  time.Duration           // of the players that start next
	ttl        float64                 // of the orders that follow
	players    []*player
	background sync.WaitGroup
}

func (r *trial) startRegistry(t *testing.T, kind storeserver.Kind, trouble trouble) {
	t.Helper()
	proxy := func(address string) string {
		p, err := storeserver.NewProxy(address)
		must(t, err)
		t.Cleanup(p.Close)
		r.proxies = append(r.proxies, p)
		return p.Address()
	}
	if kind != onCluster {
		r.server = startServer(t, kind)
		r.cluster = directRegistry(t, r.server)
		r.omnirelay(r.source, "mesh", "scopes", "declare", "unused") // creates the registry
		// The packages prefer a cluster file to this variable, so the players pass it on as an option.
		r.env = append(r.environment(), "OMNIRELAY_STORE="+strings.Replace(r.store, r.server.Address(), proxy(r.server.Address()), 1))
		r.nearEnv = append(r.environment(), "OMNIRELAY_STORE="+r.store)
		return
	}
	settings := trouble.settings
	if trouble.store != "" {
		server := startServer(t, trouble.store)
		r.group.add(t, server.PID())
		settings += strings.Replace(storeSettings(server), server.Address(), proxy(server.Address()), 1)
	}
	r.cluster = newCluster(t, 3, localcluster.Settings{Leadership: settings})
	r.startNodes()
	environment := func(name string, file *client.Cluster) []string {
		path := filepath.Join(r.dir, name)
		must(t, os.WriteFile(path, localcluster.Encode(file), 0o600))
		return append(r.environment(), client.ClusterVariable+"="+path, "OMNIRELAY_STORE=")
	}
	r.nearEnv = environment("near.json", r.local.File())
	if r.env = r.nearEnv; trouble.store != "" {
		return
	}
	file := r.local.File()
	for i, n := range file.Nodes {
		file.Nodes[i].HTTP, file.Nodes[i].GRPC = "https://"+proxy(strings.TrimPrefix(n.HTTP, "https://")), proxy(n.GRPC)
	}
	r.env = environment("proxied.json", file)
}

func (r *trial) startNodes() {
	for _, n := range r.Nodes {
		must(r.t, n.Node.Start(r.sources[r.starts%len(r.sources)].program(r.t, "leaderd")))
		r.starts++
	}
	r.awaitStarted()
}

func (r *trial) addServers() {
	if r.server != nil {
		r.group.add(r.t, r.server.PID())
		return
	}
	for _, n := range r.Nodes {
		r.group.add(r.t, n.PID())
	}
}

func (r *trial) run(play func(*trial)) {
	r.addServers()
	ctx, stop := context.WithCancel(r.t.Context())
	defer func() {
		for _, a := range r.players {
			a.kill()
		}
		stop()
		r.background.Wait()
	}()
	r.background.Go(func() { r.measureStalls(ctx) })
	began := time.Now()
	play(r)
	r.lockEveryScope()
	keys := r.keys()
	h := r.history(r.server != nil)
	h.Keys = keys
	r.t.Logf("%d calls; the machine stalled for %.0f%% of the time; stalls at the end of a call excuse %d calls",
		len(h.Calls), 100-100*h.End.Seconds()/time.Since(began).Seconds(), h.ExcusedByStalls())
	r.report(h)
}

// finite returns the calls that end by themselves.
func (r *trial) finite() []*record {
	return slices.DeleteFunc(slices.Clone(r.records), func(c *record) bool { return c.Work == forever })
}

// lockEveryScope shows whether ended calls still hold something. Their processes are still running.
func (r *trial) lockEveryScope() {
	calls := r.finite()
	r.await("returned", calls...)
	a := r.readyPlayer(goSDK, true)
	first := len(r.records)
	for _, scope := range scopesOf(calls) {
		a.do(order{Scope: scope})
		r.pause(0.01)
	}
	r.await("returned", r.records[first:]...)
}

func scopesOf(calls []*record) (scopes []string) {
	for _, c := range calls {
		scopes = append(scopes, c.Scope)
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

func (r *trial) keys() (keys []judge.Key) {
	var all struct{ Jobs []struct{ Scope string } }
	r.readJSON(r.source, &all, "jobs", "list")
	for _, job := range all.Jobs {
		var one struct{ Jobs []struct{ Keys []judge.Key } }
		r.readJSON(r.source, &one, "jobs", "keys", "--scope", job.Scope)
		for _, k := range one.Jobs[0].Keys {
			k.Scope = job.Scope
			keys = append(keys, k)
		}
	}
	return keys
}

func (r *trial) report(h judge.History) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range h.Findings() {
		c := r.records[f.Call.ID]
		r.t.Errorf("%v\n%+v\n%s", f, c.order, r.lastMessages(c))
	}
	// A broken player must not pass for a correct one.
	if i := slices.IndexFunc(r.records, func(c *record) bool { return len(c.events) == 0 && c.player.killed.IsZero() }); i >= 0 && !r.t.Failed() {
		r.t.Errorf("%s never made call %d:\n%s", r.records[i].player.name, i, &r.log)
	}
	if r.t.Failed() {
		r.t.Logf("faults: %v", slices.DeleteFunc(slices.Clone(h.Faults), func(f judge.Fault) bool { return f.Kind == judge.Overload }))
	}
	if *faultLogs != "" {
		text := fmt.Appendf(nil, "faults: %v\nkeys: %v\n%s", h.Faults, h.Keys, &r.log)
		for _, c := range h.Calls {
			text = fmt.Appendf(text, "%v %+v\n", c, r.records[c.ID].order)
		}
		must(r.t, os.MkdirAll(*faultLogs, 0o700))
		must(r.t, os.WriteFile(filepath.Join(*faultLogs, filepath.Base(r.t.Name())), text, 0o600))
	}
}

//go:build compat

package compat_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/localcluster"
	"github.com/omnirelay/leadership/adapters/storeserver"
	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// outcomes says what happened in each step of the scenarios, such as "overrun/later-period".
type outcomes map[string]string

// A behaviour is what the program of one language did.
type behaviour struct {
	Outcomes   outcomes
	DefaultTTL int64 `json:"DefaultTTLMs"`
	WarnsOfTTL bool  `json:",omitempty"` // with default settings

	output      string            // with default settings; it is shown on failure, and not recorded
	stepOutputs map[string]string // shown for the steps whose outcome has changed
}

// An observation is what the programs of one source did on one store.
type observation struct {
	SafeTTL  int64 `json:"SafeTTLMs,omitempty"` // by the nodes' estimate
	Programs map[language]*behaviour
}

// The steps of omnirelay status. A script that waits between restarts of nodes uses the last one.
const (
	statusHealthy   = "status/healthy"
	statusFailedJob = "status/failed-job"
	statusOfNodes   = "status/nodes-despite-failed-job"
)

// scenarioSlots limits the scenarios that run at a time. They mostly wait, but each has up to three processes.
var scenarioSlots = make(chan struct{}, 16)

// An observer runs the programs of several sources through all scenarios, on one node.
type observer struct {
	*cluster
	seen map[*source]observation
}

// startObserver starts a node of the source nodes. It runs the steps that load can disturb and that get only one
// attempt, one at a time: status, and today's programs with their short default TTLs.
func startObserver(t *testing.T, store string, nodes *source, programs ...*source) observer {
	t.Helper()
	for _, s := range programs {
		s.program(t, "omnirelay")
	}
	settings := longLeases // It concerns only the node's own scopes.
	if store != harness.Raft {
		settings += startStore(t, storeserver.Kind(store))
	}
	c := newCluster(t, 1, localcluster.Settings{Leadership: settings})
	c.start(nodes)
	var safe time.Duration
	if nodes.hasJobs() {
		c.awaitProtocol(c.Nodes[0], protocolOf(t, nodes))
		safe = c.safeTTL()
	}
	seen := map[*source]observation{}
	for _, s := range programs {
		seen[s] = observation{SafeTTL: safe.Milliseconds(), Programs: map[language]*behaviour{}}
		for _, p := range s.callers(languages...) {
			p.command(c, "run", "") // Nothing may be built while a scenario has a slot.
			seen[s].Programs[p.language] = &behaviour{Outcomes: outcomes{}}
		}
	}
	c.observeStatus(nodes, seen)
	for l, b := range seen[today].Programs {
		c.observeDefaults(caller{source: today, language: l}, b)
	}
	return observer{c, seen}
}

// finish runs the remaining scenarios side by side.
func (o observer) finish(t *testing.T) map[*source]observation {
	t.Helper()
	var running sync.WaitGroup
	for s, seen := range o.seen {
		for l, b := range seen.Programs {
			p := caller{source: s, language: l}
			running.Go(func() {
				scenarioSlots <- struct{}{}
				defer func() { <-scenarioSlots }()
				t.Run(p.String(), func(t *testing.T) { o.in(t).observeProgram(p, b) })
			})
		}
	}
	if running.Wait(); t.Failed() {
		t.FailNow()
	}
	return o.seen
}

// observeStatus asks for the status of a healthy cluster, before and after one job has failed.
func (c *cluster) observeStatus(nodes *source, seen map[*source]observation) {
	c.t.Helper()
	for s, o := range seen {
		if s.format != importedFormat { // that release has no such command
			o.Programs[meshRun].Outcomes[statusHealthy] = c.status(s)
		}
	}
	if !nodes.hasJobs() {
		return
	}
	c.wantRun(caller{source: nodes, language: meshRun}, job{Scope: "failed/status", Key: "v42"}, "fail")
	for s, o := range seen {
		all := o.Programs[meshRun].Outcomes
		if s.hasJobs() {
			all[statusFailedJob] = c.status(s)
		}
		if s == today || slices.Contains(s.probe(c.t, "omnirelay", "commands"), "omnirelay status --nodes") {
			all[statusOfNodes] = c.status(s, "--nodes")
		} else if all[statusFailedJob] == all[statusHealthy] && s.hasJobs() { // Its status ignores jobs.
			all[statusOfNodes] = all[statusFailedJob]
		}
	}
}

func (c *cluster) observeDefaults(p caller, b *behaviour) {
	c.t.Helper()
	ttl, process := c.leadWithDefaults(p)
	b.output = process.said()
	b.DefaultTTL, b.WarnsOfTTL = ttl.Milliseconds(), strings.Contains(b.output, "TTL is too short")
	b.Outcomes["defaults/stop"] = fmt.Sprint("exit code ", process.awaitExit())
}

func (c *cluster) observeProgram(p caller, b *behaviour) {
	c.t.Helper()
	if p.source != today {
		c.observeDefaults(p, b)
	}
	if p.source.hasJobs() {
		maps.Copy(b.Outcomes, c.jobScenarios(p))
		b.stepOutputs = c.stepOutputs
	}
}

func outcomesPath(r *source) string {
	return filepath.Join(today.dir, "tests/compat/testdata/outcomes", r.name+".json")
}

// writeOutcomes records what the programs of a release do with its own nodes, unless that is recorded. After a change to
// the scenarios, delete the files in testdata/outcomes and run ci/compat --write-fixtures.
func writeOutcomes(t *testing.T, r *source) {
	t.Helper()
	if _, err := os.Stat(outcomesPath(r)); err == nil {
		return
	}
	var mu sync.Mutex
	byStore := map[string]observation{}
	eachStore(t, func(t *testing.T, store string) {
		if !r.hasStore(store) {
			return
		}
		seen := startObserver(t, store, r, r).finish(t)
		mu.Lock()
		defer mu.Unlock()
		byStore[store] = seen[r]
	})
	if !t.Failed() {
		writeJSON(t, outcomesPath(r), byStore)
	}
}

func (s *source) hasStore(store string) bool {
	return store != string(storeserver.S3) || s.format != importedFormat
}

// eachStore runs check for all stores side by side. Together they take one place among the parallel tests.
func eachStore(t *testing.T, check func(t *testing.T, store string)) {
	t.Helper()
	var running sync.WaitGroup
	for _, store := range liveStores(harness.Stores) {
		running.Go(func() { t.Run(store, func(t *testing.T) { check(t, store) }) })
	}
	running.Wait()
}

func recordedOutcomes(t *testing.T, r *source, store string) observation {
	t.Helper()
	var byStore map[string]observation
	data, err := os.ReadFile(outcomesPath(r))
	if err != nil || json.Unmarshal(data, &byStore) != nil || len(byStore[store].Programs) == 0 {
		t.Fatalf("%s has no outcomes on %s; run ci/compat --write-fixtures and commit the file", outcomesPath(r), store)
	}
	return byStore[store]
}

// TestOutcomes finds changes of meaning. It runs each release's programs on today's node, both as they were built and
// with today's CLI, SDK and packages, and compares what happens with what happened on the release's own node.
func TestOutcomes(t *testing.T) {
	observers := map[string]observer{}
	for _, store := range liveStores(harness.Stores) {
		observers[store] = startObserver(t, store, today, append([]*source{today}, liveReleases()...)...)
	}
	t.Parallel() // Up to here, no other test runs.
	eachStore(t, func(t *testing.T, store string) {
		seen := observers[store].finish(t)
		for _, r := range liveReleases() {
			if !r.hasStore(store) {
				continue
			}
			recorded := recordedOutcomes(t, r, store)
			changes := changedOutcomes(recorded, seen[r], "old program")
			logChangedSteps(t, recorded, seen[r], r)
			// A file that a user has copied is never rebuilt.
			maps.DeleteFunc(recorded.Programs, func(l language, _ *behaviour) bool { return !today.speaks(l) })
			logChangedSteps(t, recorded, seen[today], today)
			report(t, r, checkOutcomes, append(changes, changedOutcomes(recorded, seen[today], "rebuilt program")...))
		}
		if t.Failed() {
			for s, o := range seen {
				for l, b := range o.Programs {
					t.Logf("with default settings, %s printed %q", caller{source: s, language: l}, b.output)
				}
			}
		}
	})
}

// logChangedSteps logs what the programs of s printed in the steps whose outcomes differ from the recorded ones.
func logChangedSteps(t *testing.T, recorded, seen observation, s *source) {
	t.Helper()
	for l, was := range recorded.Programs {
		is := seen.Programs[l]
		for step, before := range was.Outcomes {
			if output, ran := is.stepOutputs[step]; ran && is.Outcomes[step] != before {
				t.Logf("in %s, %s printed:\n%s", step, caller{source: s, language: l}, output)
			}
		}
	}
}

// changedOutcomes describes the differences from a release. A default TTL may change, but not from safe to unsafe.
func changedOutcomes(recorded, seen observation, who string) (changes []string) {
	for l, was := range recorded.Programs {
		is := seen.Programs[l]
		for step, before := range was.Outcomes {
			if now := cmp.Or(is.Outcomes[step], "not observed"); now != before {
				changes = append(changes, fmt.Sprintf("%s, %s: %s became %s in %s", step, who, before, now, l))
			}
		}
		wasSafe := was.DefaultTTL >= cmp.Or(recorded.SafeTTL, seen.SafeTTL)
		if wasSafe && is.DefaultTTL < seen.SafeTTL {
			changes = append(changes, fmt.Sprintf("defaults/ttl, %s: %d ms became %d ms, below the safe %d ms, in %s", who, was.DefaultTTL, is.DefaultTTL, seen.SafeTTL, l))
		}
		if wasSafe && is.WarnsOfTTL && !was.WarnsOfTTL {
			changes = append(changes, fmt.Sprintf("defaults/warning, %s: the default TTL draws a warning in %s", who, l))
		}
	}
	slices.Sort(changes)
	return changes
}

func TestOutcomeCheckFindsChanges(t *testing.T) {
	cli := func(safe int64, b behaviour) observation {
		return observation{SafeTTL: safe, Programs: map[language]*behaviour{meshRun: &b}}
	}
	recorded := cli(0, behaviour{DefaultTTL: 5000, Outcomes: outcomes{"a": succeeded, "b": "exit code 0", "c": succeeded}})
	seen := cli(4500, behaviour{DefaultTTL: 4000, WarnsOfTTL: true, Outcomes: outcomes{"a": "skipped as completed", "c": succeeded, "d": succeeded}})
	wantLines(t, changedOutcomes(recorded, seen, "old"),
		"a, old: succeeded became skipped as completed in cli", "b, old: exit code 0 became not observed in cli",
		"defaults/ttl, old: 5000 ms became 4000 ms, below the safe 4500 ms, in cli", "defaults/warning, old: the default TTL draws a warning in cli")

	// A shorter default that is still safe is accepted, and so is one that was unsafe before. Slower nodes are not.
	wantLines(t, changedOutcomes(cli(0, behaviour{DefaultTTL: 5000}), cli(200, behaviour{DefaultTTL: 4000}), "old"))
	wantLines(t, changedOutcomes(cli(0, behaviour{DefaultTTL: 2000}), cli(4500, behaviour{DefaultTTL: 2000, WarnsOfTTL: true}), "old"))
	wantLines(t, changedOutcomes(cli(4500, behaviour{DefaultTTL: 5000}), cli(6000, behaviour{DefaultTTL: 5000}), "old"),
		"defaults/ttl, old: 5000 ms became 5000 ms, below the safe 6000 ms, in cli")
}

//go:build unix

package main_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/internal/server/inprocess"
	"github.com/omnirelay/leadership/internal/server/service"
)

// usualSize is a number of scopes.
const usualSize = 9000

// Every shape has these names.
const (
	firstSet   = "set-0"
	firstShard = "shard/set-0/0000"
	firstJob   = "job/0"
	// Two members of the SDK take turns to lead stageScope, so that commands which wait for a handover end.
	stageScope = "stage/play"
)

// shape says what a registry has many of.
type shape struct {
	name string
	plan func(size, processes int) plan
}

// plan is the content of a registry.
type plan struct {
	workers      []worker
	sets, shards int // shards of each set
	scopes       []*logpb.ScopeSpec
	jobs         int
	records      int // of handovers, in the audit trail
}

// worker is a process that has a long lease, and does nothing.
type worker struct {
	member, process, zone string
	stands                []*logpb.Stand
}

var shapes = []shape{
	{"members", func(size, processes int) plan { // each has its own scopes, and stands by for those of the next
		p := plan{sets: 1, shards: 10}
		for i := range processes {
			own := []*logpb.Stand{standFor(&logpb.Selector{Namespace: fmt.Sprint("team-", i)}), standFor(&logpb.Selector{Namespace: fmt.Sprint("team-", (i+1)%processes)})}
			p.workers = append(p.workers, worker{fmt.Sprint("member-", i), "pod", fmt.Sprint("zone-", i%3), own})
		}
		p.workers[0].stands = append(p.workers[0].stands, standFor(&logpb.Selector{Kind: core.KindShard}))
		for i := range size {
			team := fmt.Sprint("team-", i%processes)
			p.scopes = append(p.scopes, &logpb.ScopeSpec{Id: fmt.Sprintf("service/%s/%d", team, i), Labels: map[string]string{"namespace": team}})
		}
		return p
	}},
	{"copies", func(size, processes int) plan { return plan{workers: copies(processes), sets: 9, shards: size / 9} }},
	{"sets", func(size, _ int) plan { return plan{workers: copies(size / 1000), sets: size / 100, shards: 100} }},
	// The histories of jobs are limited to 8 MiB.
	{"jobs", func(size, _ int) plan { return plan{workers: copies(9), sets: 1, shards: size / 10, jobs: size / 2} }},
	// Even the usual size has more records than a registry keeps in memory.
	{"trail", func(size, _ int) plan { return plan{workers: copies(9), sets: 1, shards: 900, records: 5 * size} }},
}

// copies returns processes of one member, which campaign for all shards.
func copies(n int) (all []worker) {
	for i := range n {
		all = append(all, worker{"orders", fmt.Sprint("pod-", i), fmt.Sprint("zone-", i%3), []*logpb.Stand{standFor(&logpb.Selector{Kind: core.KindShard})}})
	}
	return all
}

func standFor(s *logpb.Selector) *logpb.Stand { return &logpb.Stand{Selector: s} }

// fill writes a shape through the log.
func (w *world) fill(s shape, size int) {
	processes := size / 30
	if w.mode == directMode {
		processes = size / 1000 // see core.MaxDirectSessions
	}
	p := s.plan(size, processes)
	w.first = p.workers[0]
	w.addActor("actor-a") // first, because in direct mode the copy with the oldest session takes the snapshots
	w.addActor("actor-b")
	w.runJobs(max(p.jobs, 10))
	var commands []*logpb.Command
	for _, one := range p.workers {
		commands = append(commands, w.opening(one))
	}
	w.do(commands...)
	for set := range p.sets {
		for shard := range p.shards {
			p.scopes = append(p.scopes, &logpb.ScopeSpec{Id: shardset.Scope(fmt.Sprint("set-", set), shard), Labels: shardset.Labels(p.shards, false)})
		}
	}
	for part := range slices.Chunk(p.scopes, core.MaxScopesPerCmd) {
		w.do(declaration(part...))
	}
	for _, scope := range p.scopes {
		w.leader(scope.Id)
	}
	w.handOver(p.scopes, p.records/2)
}

// runJobs runs each of n jobs once.
func (w *world) runJobs(n int) {
	session := w.do(w.opening(worker{member: "cron"}))[0].Session
	for first := 0; first < n; first += core.MaxResigns {
		var takes []*logpb.Command
		for i := first; i < min(first+core.MaxResigns, n); i++ {
			takes = append(takes, taking(session, fmt.Sprint("job/", i), "first"))
		}
		done := &logpb.Resign{Session: session}
		for i, taken := range w.do(takes...) {
			job := fmt.Sprint("job/", first+i)
			done.GivenUp = append(done.GivenUp, &logpb.Leadership{Scope: job, Fence: taken.Fence})
			done.Finished = append(done.Finished, &logpb.RunOutcome{Scope: job, Fence: taken.Fence, Succeeded: true})
		}
		w.do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: done}})
	}
	w.do(closing(session))
}

// handOver has the leaders of some scopes resign at least n times. Each time leaves two records.
func (w *world) handOver(scopes []*logpb.ScopeSpec, n int) {
	for ; n > 0; n -= len(scopes) {
		given := map[core.SessionID][]*logpb.Leadership{}
		for _, scope := range scopes {
			t := w.leader(scope.Id)
			given[t.Session] = append(given[t.Session], &logpb.Leadership{Scope: t.Scope, Fence: t.Fence})
		}
		var commands []*logpb.Command
		for session, all := range given {
			for part := range slices.Chunk(all, core.MaxResigns) {
				commands = append(commands, &logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(session), GivenUp: part}}})
			}
		}
		w.do(commands...)
	}
}

// addActor starts a member that campaigns for stageScope. Its process and its zone have the member's name.
func (w *world) addActor(name string) {
	server := inprocess.New(service.New(w.options), inprocess.Caller("member/"+name, name))
	go server.Serve()
	actor := must(client.New(client.Options{
		Endpoints: []string{inprocess.Endpoint}, OnlyEndpoints: true, Cluster: w.options.Cluster, Dial: func(e string) (client.Conn, error) { return server.Dial(e) },
		MemberID: name, Process: name, Labels: map[string]string{"zone": name}, TTL: core.MaxDirectTTL, UnsignedTokens: true, Witness: client.NoWitness, Logger: silent,
	}))
	w.atEnd(func() { _ = actor.Close(); server.Stop() })
	w.background(func(ctx context.Context) {
		_ = actor.Run(ctx, []client.Scope{{ID: stageScope}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
	})
	w.await("the candidacy of "+name, func(g *registry.Registry, _ replica.Status) bool {
		id, _ := g.SessionOf(name)
		session, _ := g.Session(id)
		return len(session.Stands) > 0
	})
}

// actors returns the actor that leads stageScope, and the other one.
func (w *world) actors() (leader, standby string) {
	w.await("a settled stage", func(g *registry.Registry, _ replica.Status) bool {
		s, _ := g.Scope(stageScope)
		leader = s.Leader.LeaderID
		return s.Led && s.Ask == nil
	})
	return leader, map[string]string{"actor-a": "actor-b", "actor-b": "actor-a"}[leader]
}

// leader waits until a scope has a leader.
func (w *world) leader(scope string) (t core.Token) {
	w.await("a leader of "+scope, func(g *registry.Registry, _ replica.Status) (led bool) {
		t, led = g.Token(scope)
		return led
	})
	return t
}

// do executes commands in any order.
func (w *world) do(commands ...*logpb.Command) []*core.Result {
	w.Helper()
	results := make([]*core.Result, len(commands))
	var all errgroup.Group
	all.SetLimit(core.MaxBatch)
	for i, c := range commands {
		all.Go(func() (err error) {
			results[i], err = w.try(c)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		w.Fatal(err)
	}
	return results
}

func (w *world) try(c *logpb.Command) (*core.Result, error) {
	c.RequestId, c.Actor = rand.Text(), "benchmark"
	w.options.Source.View(func(g *registry.Registry, _ replica.Status) { c.Base = g.Revision() })
	return w.options.Source.Do(w.Context(), c)
}

// longLease outlasts a world without a renewal.
func (w *world) longLease() time.Duration {
	if w.mode == directMode {
		return core.MaxJobTTL
	}
	return core.MaxTTL
}

func (w *world) opening(o worker) *logpb.Command {
	return &logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: o.member, Process: o.process, Labels: map[string]string{"zone": o.zone}, Weight: 1, TtlNs: int64(w.longLease()), Stands: o.stands,
	}}}
}

func closing(session uint64) *logpb.Command {
	return &logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: session}}}
}

func declaration(scopes ...*logpb.ScopeSpec) *logpb.Command {
	return &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: scopes}}}
}

// taking begins a run of a job.
func taking(session uint64, job, key string) *logpb.Command {
	return &logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{
		Session: session, Selector: &logpb.Selector{Id: job}, Declare: true, Once: true, Run: &logpb.BeginRun{Session: session, Fence: 1, Scope: job, Key: key},
	}}}
}

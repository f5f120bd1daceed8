package health

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// lookEvery bounds how far a wrong wall clock can shift the age of an outage.
const lookEvery = 5 * time.Second

// Watch is the memory of a node, or of direct mode's page. It finds the troubles that one moment of the registry does not show:
// how long an outage has lasted, leaders that fail in a row, recent events, and the state of the node's machine. It measures
// time on the monotonic clock, and stores nothing. The zero value has no past. Its methods are safe for concurrent use.
type Watch struct {
	mu       sync.Mutex
	last     memory
	ready    bool // at the latest look
	failures failures
	events   events
	machine  machine
	jobs     jobTrail
	backups  backups

	forgotten forgotten // not guarded by mu
}

// Run looks at the registry regularly until ctx ends, so that the watch has a past even if nobody asks. It examines the scopes
// only after a change, during an outage, or in the minute after one.
func (w *Watch) Run(ctx context.Context, view func(func(*registry.Registry, replica.Status))) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		var look *Look
		var census *registry.Census
		view(func(g *registry.Registry, s replica.Status) {
			if look = w.Look(g, s); look.ready && !look.unchanged() {
				census = g.Census(look.next.at.UnixNano())
			}
		})
		w.judgeForgotten()
		if census != nil {
			census.Each(look.Visitor())
			look.rate()
		} else if look.ready {
			look.before.at = look.next.at
			w.keep(look.before)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Observe follows a record that the node has just applied. It does not wait.
func (w *Watch) Observe(r *core.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures.follow(r)
	if core.EventKind(r.Kind) == core.EventRegistrarMoved {
		w.events.moves = withNow(w.events.moves)
	}
}

func (w *Watch) keep(m memory) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !m.at.Before(w.last.at) {
		w.last = m
	}
}

// Look is one reading of the registry. It is not safe for concurrent use.
type Look struct {
	watch        *Watch
	ready        bool
	backups      backups
	before, next memory
	crashes      map[string]crashes // see [Look.crashesOf]

	outages  map[topic]*outageTally
	failing  map[string]*controlpb.Finding // by subject
	stopping map[string]*controlpb.Finding // by leader
}

// Look begins a reading. Call it while you hold the registry, take a census, and show every scope to [Look.Visitor].
func (w *Watch) Look(g *registry.Registry, s replica.Status) *Look {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events.recall(g.History())
	w.jobs.follow(g)
	w.backups.follow(g, s.Ready)
	w.events.follow(s, g.ClusterID() == core.DirectCluster)
	if s.Ready && !w.ready {
		w.failures.forgetCrashes()
	}
	w.ready = s.Ready
	return &Look{watch: w, ready: s.Ready, backups: w.backups, before: w.last, next: memory{
		at: time.Now(), revision: g.Revision(),
		stamps: map[int64]time.Time{}, down: map[string]time.Time{}, loops: map[string]crashLoop{},
	}}
}

func (l *Look) unchanged() bool {
	return !l.before.at.IsZero() && l.before.revision == l.next.revision && len(l.before.severities) == 0 && !l.before.waits
}

// Visitor returns the function that must see every scope of the census. It corrects the entries of crash loops, so other readers
// should see them after it. Do not call it while you hold the registry.
func (l *Look) Visitor() func(*registry.CensusEntry) {
	if !l.ready {
		return func(*registry.CensusEntry) {}
	}
	l.watch.mu.Lock()
	repeated := l.watch.failures.repeated()
	l.watch.mu.Unlock()
	l.outages, l.failing, l.stopping = map[topic]*outageTally{}, map[string]*controlpb.Finding{}, map[string]*controlpb.Finding{}
	return func(e *registry.CensusEntry) {
		if e.Scope.Spec.Kind == backupjob.Kind { // see backupjob.Excuse
			return
		}
		l.TimeCrashLoop(e)
		l.countOutage(e)
		l.countStopping(e)
		if repeated[e.Scope.Spec.Id] {
			l.countFailing(e)
		}
	}
}

// Findings ends the reading, and returns what the watch has found on a node. At most limit scopes have their own finding with
// each code. One finding without a subject counts the others. A node that is not ready finds nothing about scopes.
func (l *Look) Findings(node string, limit int) []*controlpb.Finding {
	var all []*controlpb.Finding
	if l.ready {
		all = slices.Concat(l.outageFindings(limit), l.failingFindings(limit), l.stoppingFindings(limit), l.backups.findings(node))
	}
	w := l.watch
	w.judgeForgotten()
	all = append(all, w.forgotten.findings(limit)...)
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Concat(w.machine.findings(node), w.events.findings(), w.backups.placeFindings(node), all)
}

// worstOf keeps the first n of some findings with one code, and replaces the others with one. The order is that of harm and age,
// so that a new trouble does not end the alert of an older one.
func worstOf(all []*controlpb.Finding, n int) []*controlpb.Finding {
	first := func(f *controlpb.Finding) int {
		if f.Subject == core.GlobalControl {
			return 0
		}
		return 1
	}
	slices.SortFunc(all, func(a, b *controlpb.Finding) int {
		return cmp.Or(cmp.Compare(Severity(b.Severity).rank(), Severity(a.Severity).rank()), cmp.Compare(first(a), first(b)),
			cmp.Compare(b.Age.AsDuration(), a.Age.AsDuration()), cmp.Compare(a.Subject, b.Subject))
	})
	if len(all) <= n {
		return all
	}
	rest := all[n]
	rest.Subject, rest.Count = "", 0
	for _, f := range all[n:] {
		if f.Severity == rest.Severity {
			rest.Count++
		}
	}
	return all[:n+1]
}

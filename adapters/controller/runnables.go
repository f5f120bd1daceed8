package controller

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/webhook"

	"github.com/omnirelay/leadership/adapters/client"
)

// everywhere is a runnable that the inner manager starts in every replica.
type everywhere func(context.Context) error

func (f everywhere) Start(ctx context.Context) error { return f(ctx) }
func (everywhere) NeedLeaderElection() bool          { return false }

type warmer interface{ Warmup(context.Context) error }

// warming is a runnable that keeps the Warmup method of the runnable that it starts.
type warming struct {
	everywhere
	warmer
}

// Add adds a runnable. If it needs an election, it starts only at the leader, unless it is a wrapped controller.
func (m *replica) Add(r manager.Runnable) error {
	if !needsElection(r) {
		return m.Manager.Add(r)
	}
	start := everywhere(func(ctx context.Context) error {
		if slices.ContainsFunc(m.wrapped(), func(g *gate) bool { return g.controller == r }) {
			return r.Start(ctx)
		}
		return m.runAtLeader(ctx, r)
	})
	if w, ok := r.(warmer); ok {
		return m.Manager.Add(warming{start, w})
	}
	return m.Manager.Add(start)
}

// needsElection classifies a runnable as controller-runtime does.
func needsElection(r manager.Runnable) bool {
	switch r := r.(type) {
	case interface{ GetCache() cache.Cache }, webhook.Server:
		return false
	case manager.LeaderElectionRunnable:
		return r.NeedLeaderElection()
	}
	return true
}

// runAtLeader starts r once this replica leads. A runnable cannot start twice, so the replica stops if the term ends first.
func (m *replica) runAtLeader(ctx context.Context, r manager.Runnable) error {
	t := m.leader.enter(ctx)
	if t == nil {
		return nil
	}
	defer t.leave()
	ctx, cancel := t.context(ctx)
	defer cancel()
	stopIfEnded := func() {
		if t.led.Err() != nil {
			m.stop(cannotRestart(t))
			cancel()
		}
	}
	defer stopIfEnded()
	defer context.AfterFunc(t.led, stopIfEnded)()
	return r.Start(ctx)
}

// Elected returns a channel that is closed when this replica leads. The manager cannot see or stop the work that its readers
// start, so it treats that work as a runnable that ends only with the process.
func (m *replica) Elected() <-chan struct{} {
	m.leader.watched.Do(func() {
		go func() {
			if t := m.leader.enter(m.life); t != nil {
				defer t.leave()
				close(m.leader.elected)
				<-t.led.Done()
				m.stop(cannotRestart(t))
				<-m.returned
			}
		}()
	})
	return m.leader.elected
}

func cannotRestart(t *term) error {
	token, _ := client.TokenOf(t.led)
	return fmt.Errorf("the leadership of %s has ended, and the leader's runnables cannot restart, so the process must exit: %w", token.Scope, context.Cause(t.led))
}

// leader holds the term under which the leader's runnables run.
type leader struct {
	watched sync.Once
	elected chan struct{}

	mu      sync.Mutex
	term    *term         // the last one, which may have ended
	changed chan struct{} // closed when the next term begins
}

func (l *leader) begin(t *term) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.term, l.changed = t, make(chan struct{})
}

func (l *leader) last() (*term, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term, l.changed
}

func (l *leader) leads() bool {
	t, _ := l.last()
	return t != nil && t.led.Err() == nil
}

// enter waits until a term admits work, and returns it. It returns nil if ctx ends first.
func (l *leader) enter(ctx context.Context) *term {
	for ctx.Err() == nil {
		t, changed := l.last()
		if t != nil && t.enter() {
			return t
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil
}

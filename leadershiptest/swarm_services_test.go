package leadershiptest

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/internal/base/backoff"
)

var teamIDs = []string{"billing", "search", "mail"}

func (w *world) startServices(r *rand.Rand) {
	if !w.has(withServices) {
		return
	}
	for _, team := range teamIDs[:1+r.IntN(3)] {
		ids := []string{team + "/eu", team + "/us"}[:1+r.IntN(2)]
		for n := range 1 + r.IntN(3) {
			w.startDaemon(r, upTo(r, oneOf(r, time.Second, storm/2)), team, numbered(team, n), func(p *proc) { p.serve(ids) })
		}
	}
}

// serve is the main function of a service. Its leaders write to the ledger.
func (p *proc) serve(ids []string) {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	var scopes []client.Scope
	for _, id := range ids {
		scopes = append(scopes, client.Scope{ID: id, Priority: oneOf[int32](p.r, 0, 0, 1)})
	}
	every, travels := within(p.r, time.Second/2, time.Second), oneOf(p.r, time.Millisecond, p.w.ttl)
	p.campaigns(ids, func() error {
		return c.Run(p.ctx, scopes, func(ctx context.Context, t client.Token) error {
			defer p.leads(ctx, t)()
			for live := true; live; live = backoff.Sleep(ctx, every) {
				p.w.running.Go(func() {
					time.Sleep(travels)
					p.w.ledger.write(t.Scope, t.Fence)
				})
			}
			return nil
		})
	})
}

// A ledger is a resource behind a guard. Even paused and cut off processes reach it.
type ledger struct {
	h      *history
	guard  *fence.Guard
	fences map[string]uint64 // of the latest effect, by scope; guarded by the history's mu
}

// noMarks is the disk of a guard that never restarts.
type noMarks struct{}

func (noMarks) Load(context.Context) (map[string]uint64, error) { return nil, nil }
func (noMarks) Save(context.Context, map[string]uint64) error   { return nil }

func newLedger(t *testing.T, h *history) *ledger {
	return &ledger{h, must(fence.New(t.Context(), fence.Options{Marks: noMarks{}})), map[string]uint64{}}
}

// write has an effect that takes a while and cannot be interrupted.
func (l *ledger) write(scope string, token uint64) {
	_ = l.guard.Do(context.Background(), scope, token, func(context.Context) error { // a stale writer is refused
		l.land(scope, token)
		time.Sleep(50 * time.Millisecond)
		l.land(scope, token)
		return nil
	})
}

func (l *ledger) land(scope string, token uint64) {
	l.h.with(func() {
		if token < l.fences[scope] {
			l.h.breach(ruleNoStale, scope, "an effect under fence %d follows one under %d", token, l.fences[scope])
		}
		l.fences[scope] = token
	})
}

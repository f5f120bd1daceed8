package direct

import (
	"bytes"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// place identifies an entry and all entries before it.
type place struct {
	index, term uint64
	chain       []byte
}

// pollInterval is the longest time between two fetches. It is a little longer than that between two keepalives, each
// of which needs a fetch anyway.
func (l *Log) pollInterval() time.Duration { return min(l.env.Registry.ShortestTTL()/4, time.Second) }

func (l *Log) nextFetch() core.Time {
	at := min(l.fetchAt, l.fetchedAt.Add(max(l.pollInterval(), l.pollAfter)))
	if l.turns.heldUntil != core.MinTime && len(l.planned)+len(l.decisions)+len(l.queue) > 0 {
		at = min(at, l.fetchedAt.Add(maxQuiet))
	}
	if l.fetchedAt < l.appendFrom {
		return min(at, l.appendFrom)
	}
	return at
}

func (l *Log) fetchCall() *store.Fetch {
	l.fetchAt = core.Never
	l.readsAsked, l.readsWanted = l.readsWanted, nil // the replica repeats a read that stays unanswered
	l.keeper.beginFetch()
	return &store.Fetch{After: l.end.index, MaxBytes: core.MaxFetchBytes, Renewals: true}
}

// fetched handles the reply to a fetch.
func (l *Log) fetched(s *slot, r *store.Reply) error {
	l.latest, l.decisions, l.planned = nil, nil, nil
	if r.Status != store.OK {
		if l.fetchAt = l.env.Now; l.recovery != nil {
			l.recovery.older = nil // the store may have kept their copies from renewing
		}
		if s.failures > 1 { // one failure is often just a connection that the server has closed
			l.suspend(log.StoreFails.Because("the store does not answer: " + r.Text))
		}
		return nil
	}
	l.fetchedAt, l.pollAfter, l.trouble = s.began, r.PollAfter, log.Doubt{}
	if r.Lead.GetClosed() != "" {
		l.suspend(log.StoreUntrusted.Because("the registry is closed: " + r.Lead.Closed))
		return nil
	}
	end, ok := l.end.extendedBy(r)
	if !ok && l.end.index == 0 {
		return store.Damaged(store.DirectCluster, "its entries do not form a chain")
	}
	// An observer cannot make the jump that a new server needs, so it keeps what it has read there.
	if !ok || l.recovery == nil && r.Lead.Identity != r.Identity && (!l.readsOnly() || end.index != l.end.index) {
		l.startOver()
		return nil
	}
	if l.readsOnly() && !l.observer {
		l.readAgain()
		return nil
	}
	if err := l.take(r); err != nil {
		return err
	}
	l.end = end
	if end.index < r.Lead.GetLast() {
		l.fetchAt = l.env.Now
		return nil
	}
	l.latest = &store.Reply{Identity: r.Identity, Lead: r.Lead, Head: r.Head, Published: r.Published, Renewals: r.Renewals, Exits: r.Exits, Hints: r.Hints, Clock: r.Clock}
	if l.recovery != nil {
		l.finishRecovery(r)
	}
	if l.sent != nil && bytes.Equal(end.chain, l.sent.Chain) { // it shows the result of the append, although it may have begun earlier
		l.appendFrom = min(l.appendFrom, l.fetchedAt)
	}
	l.unjudged = l.recovery == nil
	return nil
}

// suspend notes why the log cannot be used. Commands must not wait until their callers have given up.
func (l *Log) suspend(reason log.Doubt) {
	l.trouble = reason
	l.dropQueue()
}

// extendedBy returns the last entry of a reply, and false if the reply does not continue the log that ends at p.
func (p place) extendedBy(r *store.Reply) (place, bool) {
	if r.Absurd() {
		return p, false
	}
	if s := r.Snapshot; s != nil {
		p = place{s.Index, s.Term, s.Chain}
	}
	for _, e := range r.Entries {
		if e.Index != p.index+1 || !bytes.Equal(e.Chain, store.ChainEntry(p.chain, e.Index, e.Term, e.Data)) {
			return p, false
		}
		p = place{e.Index, e.Term, e.Chain}
	}
	last := r.Lead.GetLast()
	return p, p.index < last && len(r.Entries) > 0 || p.index == last && bytes.Equal(p.chain, r.Lead.GetChain())
}

// take passes the snapshot and the entries of a reply on to the replica, or to the registry that is being recovered.
func (l *Log) take(r *store.Reply) error {
	if r.First != l.first {
		l.first, l.logBytes = r.First, 0
		l.snapshotRecord, _ = l.env.Registry.History().Head()
	}
	if s := r.Snapshot; s != nil {
		g, err := registry.ReadSnapshot(s.Data, l.env.Config.MaxVersion)
		if err != nil {
			return fmt.Errorf("the snapshot at entry %d of the store: %w", s.Index, err)
		}
		l.snapshotRecord, _ = g.History().Head()
		l.recoverFrom(g)
		l.recovery.passed(s.Index, s.Chain)
	}
	for _, e := range r.Entries {
		l.logBytes += len(e.Data)
		if l.recovery == nil {
			l.staged = append(l.staged, log.Entry{Index: e.Index, Term: e.Term, Data: e.Data})
			continue
		}
		if _, err := l.recovery.registry.Apply(e.Index, e.Term, e.Data); err != nil {
			return fmt.Errorf("entry %d: %w", e.Index, err)
		}
		l.recovery.passed(e.Index, e.Chain)
	}
	return nil
}

package copies

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// observed is what the checks know about a copy. Times are in true time.
type observed struct {
	startedAt, witnessedAt int64
	ackedAt                int64 // when the renewal was written that it acknowledged last
	evictedAt              int64 // of the latest entry that found an eviction unanswered, which stops its renewals

	orderly  bool // it exited with its work done
	abandons bool // it closed a member that had no session, so one may still be opened or await its expiry

	fetched, applied *entry
	written          *entry // its latest own entry that a reply has confirmed, which it may apply without a fetch
	bySnapshot       bool   // it has read a snapshot since it last applied an entry
	snapshots        int
	confirmed        map[core.SessionID]uint64 // the highest renewal that it may acknowledge
	calls            int                       // in the current idle period

	hurtTo    int64 // the end of its latest fault
	excusedTo int64 // the same, without the faults that a session must survive
	waitedTo  int64 // until then it could only wait for the raise of an outdated registry
	overlapTo int64 // until then it may hold a lease for which a jump did not have to wait
}

func (w *World) noteCall(c *appCopy, what *store.Call) {
	w.probe(ProbeCall)
	c.seen.calls++
	if what.Append != nil {
		w.history.proposals[string(what.Append.Lead.Chain)] = proposal{c, c.seen.applied}
	}
}

// checkReply checks that no call finds the registry damaged.
func (w *World) checkReply(k *call, what *store.Call, r *store.Reply) {
	if w.options.Trace != nil {
		outcome := [...]string{store.OK: "succeeds", store.Refused: "is refused:", store.Failed: "fails:", store.Unfit: "finds damage:"}
		w.detailf("%s: %s %s %s", k.Name, describe(what), outcome[r.Status], r.Text)
	}
	switch {
	case r.Status == store.Unfit:
		w.failf(check.StoreRulesProperty, "", "%s cannot use the store: %s", k.Name, r.Text)
	case r.Status == store.Refused && what.Append != nil:
		w.probe("append overtaken")
	case r.Lead.GetClosed() != "":
		w.probe("closed log read")
	}
}

func describe(c *store.Call) string {
	switch {
	case c.Fetch != nil:
		return fmt.Sprint("fetch after ", c.Fetch.After)
	case c.Append != nil:
		return fmt.Sprint("append of ", c.Append.Lead.Last)
	case c.Renew != nil:
		return fmt.Sprintf("renew %+v", *c.Renew)
	case c.Publish != nil:
		return fmt.Sprint("publish after ", c.Publish.After)
	}
	return "checkpoint"
}

// noteReply notes the newest entry that a copy's replica is given.
func (w *World) noteReply(c *appCopy, r *store.Reply) {
	if r == nil || r.Status != store.OK || r.Lead.GetClosed() != "" {
		return
	}
	if e := w.history.entries[string(r.Lead.GetChain())]; e != nil && w.history.proposals[string(e.Chain)].by == c &&
		(c.seen.written == nil || e.at >= c.seen.written.at) { // the reply to a checkpoint may be late
		c.seen.written = e
	}
	if r.Snapshot != nil {
		c.seen.snapshots++
		c.seen.fetched, c.seen.bySnapshot = w.history.entries[string(r.Snapshot.Chain)], true
	}
	if n := len(r.Entries); n > 0 {
		c.seen.fetched = w.history.entries[string(r.Entries[n-1].Chain)]
	}
}

// checkAgreement checks after a turn that a ready copy has the registry of the log that it has read, and that it leaves
// a history only for one that has jumped over it.
func (w *World) checkAgreement(c *appCopy) {
	if own := c.seen.written; own != nil && own.parent == c.seen.fetched && c.replica.Registry().Revision() == own.state.Revision {
		w.probe("entry applied without a fetch")
		c.seen.fetched = own
	}
	had, e, bySnapshot := c.seen.applied, c.seen.fetched, c.seen.bySnapshot
	if had == e && (e == nil || c.replica.Registry().Revision() == e.state.Revision) || !c.replica.Status().Ready {
		return
	}
	c.seen.applied, c.seen.bySnapshot = e, false
	if !sameState(c.replica.Registry().State(), e.state.State) {
		w.failf(check.AgreementProperty, "", "the registry of %s differs from the log at entry %d", c.Name, e.Index)
	}
	if bySnapshot && had != nil {
		w.probe(ProbeSnapshot)
	}
	switch {
	case e.includes(had) || e.state.JumpedTo > had.highest():
	case bySnapshot && e.jump == had.jump && e.highest() >= had.highest(): // a snapshot hides a rollback under one identity
		w.leases.overlapTo = kernel.Never
		w.hurtAll(kernel.Never)
	default:
		w.failf(check.HighWaterMarkProperty, "", "%s follows a log that lacks its entry %d and has not jumped over it", c.Name, had.Index)
	}
}

// sameState compares the counters, the sessions, and the newest record, whose hash covers all earlier ones.
func sameState(a, b *logpb.State) bool {
	newest := func(s *logpb.State) []*core.Record { return s.History[max(len(s.History)-1, 0):] }
	return a.Revision == b.Revision && a.NextFence == b.NextFence && a.WaitNs == b.WaitNs && len(a.Jobs) == len(b.Jobs) &&
		slices.EqualFunc(a.Sessions, b.Sessions, func(x, y *logpb.Session) bool {
			return x.Id == y.Id && x.Noted == y.Noted && x.SuspendedAt == y.SuspendedAt
		}) &&
		slices.EqualFunc(newest(a), newest(b), sameRecord)
}

func sameRecord(a, b *core.Record) bool { return proto.Equal(a, b) }

// checkRead checks that a read shows the entry that was the newest when the read was requested.
func (w *World) checkRead(c *appCopy, newest *entry, askedAt int64) {
	w.probe(ProbeRead)
	if w.history.lostAt < askedAt && !c.seen.applied.includes(newest) {
		w.failf(check.FreshCopyProperty, "", "%s answered a read without entry %d, which was in the store before", c.Name, newest.Index)
	}
}

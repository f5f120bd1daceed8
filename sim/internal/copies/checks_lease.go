package copies

import (
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

type leaseChecks struct {
	writtenAt map[core.Ack]int64      // when any server first had each renewal; number 0 is the opening
	misjudged map[core.SessionID]bool // closed as idle by a wrong clock
	overlapTo int64                   // until then a broken assumption lets any leases overlap

	// See checks_unrenewed.go.
	acted, unrenewed map[memberSession]bool
}

// renewal holds the highest numbers of a session that a server has had.
type renewal struct{ latest, beforeMark uint64 }

func newLeaseChecks() leaseChecks {
	return leaseChecks{
		writtenAt: map[core.Ack]int64{}, misjudged: map[core.SessionID]bool{},
		acted: map[memberSession]bool{}, unrenewed: map[memberSession]bool{},
	}
}

func (w *World) noteRenewal(v *server, id core.SessionID, number uint64) {
	r := v.renewals[id]
	r.latest = max(r.latest, number)
	v.renewals[id] = r
	if key := (core.Ack{Session: id, Number: number}); w.leases.writtenAt[key] == 0 {
		w.leases.writtenAt[key] = w.Now
	}
}

// noteLook notes which renewals a read confirms.
func (w *World) noteLook(c *appCopy, v *server) {
	for _, s := range v.end.sessions() {
		if id := core.SessionID(s.Id); s.MemberId == c.Name && !s.Noted && v.usable() {
			c.seen.confirmed[id] = max(c.seen.confirmed[id], v.renewals[id].latest)
		}
	}
}

// checkAck checks rule 1 of leases.
func (w *World) checkAck(c *appCopy, a *core.Ack) {
	if a == nil {
		return
	}
	c.seen.ackedAt = w.leases.writtenAt[*a]
	w.detailf("%s acknowledges keepalive %d of session %d", c.Name, a.Number, a.Session)
	if a.Number > c.seen.confirmed[a.Session] && w.leases.overlapTo != kernel.Never {
		w.failf(check.ConfirmedRenewalProperty, "", "%s acknowledged keepalive %d of session %d, but has not read a usable log "+
			"in which the session was responsive after that renewal was written", c.Name, a.Number, a.Session)
	}
	w.noteActing(c.Name, a.Session)
}

// checkView checks that a valid lease outlasts a restart of the store. A snapshot can hide that nothing was lost.
func (w *World) checkView(c *appCopy, v *core.View) {
	if v == nil || v.Live || v.Session != c.member.Session() || c.member.Until(c.now()) <= c.now() {
		return
	}
	if c.seen.applied.session(v.Session) != nil {
		w.probe("session forfeited")
	}
	if max(w.history.lostAt, w.history.endedAt) < c.seen.ackedAt && c.seen.snapshots == 0 && !w.leases.misjudged[v.Session] {
		w.failf(check.KeptSessionProperty, "", "%s lost session %d while its lease was valid, although the store has lost nothing", c.Name, v.Session)
	}
}

// checkLeaseRules checks the ends of sessions and of waits in a server's newest entry.
func (w *World) checkLeaseRules(v *server, out *registry.Outcome) {
	e := v.end
	for _, id := range out.Sessions {
		w.noteRenewal(v, id, 0)
	}
	for _, sc := range e.parent.state.Scopes {
		if sc.Ask.GetFinal() {
			w.progress.byName[e.parent.session(core.SessionID(sc.Leader)).MemberId].seen.evictedAt = w.Now
		}
	}
	for _, c := range out.Commands {
		if s := e.parent.session(core.SessionID(c.GetKeeper().GetSession())); s != nil {
			w.checkDecision(v, s, c.GetKeeper().Kind)
		}
		if s := e.parent.session(core.SessionID(c.GetCloseSession().GetSession())); s != nil && strings.HasPrefix(c.RequestId, "idle/") {
			w.checkIdle(e, s)
		}
		if s := e.parent.session(core.SessionID(c.GetCloseSession().GetSession())); s != nil && c.GetCloseSession().Exited {
			w.probe("witnessed exit")
			if w.progress.byName[s.MemberId].Up {
				w.failf(check.CausedLossProperty, "", "entry %d says that %s has exited, but it is running", e.Index, s.MemberId)
			}
		}
	}
	if wait := time.Duration(e.parent.state.WaitNs); !e.state.Forming && w.since(e.jump.at) < wait {
		w.failf(check.CountedSilenceProperty, "", "elections resume %v after a jump that must wait for %v", w.since(e.jump.at), wait)
	}
}

// checkIdle checks that a session which an entry closes as idle holds nothing. With wrong clocks, its copy may be healthy.
func (w *World) checkIdle(e *entry, s *logpb.Session) {
	if len(s.Stands) > 0 || slices.ContainsFunc(e.parent.state.Scopes, func(sc *logpb.Scope) bool { return sc.Leader == s.Id }) {
		w.failf(check.CausedLossProperty, "", "entry %d closes session %d as idle, but it leads or campaigns", e.Index, s.Id)
	}
	if !w.mix.clocksAgree() {
		w.hurt(w.progress.byName[s.MemberId], w.Now)
		w.leases.misjudged[core.SessionID(s.Id)] = true
	}
}

// checkDecision checks rules 2 and 3 of leases.
func (w *World) checkDecision(v *server, s *logpb.Session, kind logpb.KeeperDecision_Kind) {
	id, ttl := core.SessionID(s.Id), time.Duration(s.TtlNs)
	r := v.renewals[id]
	switch kind {
	case logpb.KeeperDecision_KIND_CANCEL:
		w.probe("mark cancelled")
		if s.SuspendedAt != 0 {
			w.probe("session resumed")
		}
	case logpb.KeeperDecision_KIND_NOTE:
		v.renewals[id] = renewal{r.latest, r.latest}
		c := w.progress.byName[s.MemberId]
		if r.latest > 0 && !c.leaving && c.Up && !c.app.Deaf() && c.member.Session() == id && w.calm() > ttl+slack && w.since(c.seen.evictedAt) > slack {
			w.failf(check.HonestSilenceProperty, "", "session %d of the healthy %s was marked unresponsive", id, c.Name)
		}
	case logpb.KeeperDecision_KIND_EXPIRE:
		w.probe(ProbeExpiry)
		if age := w.since(v.end.jump.at); w.episode != nil && s.Noted {
			w.episode.checkExpiry(id)
		} else if w.endsByOneClock(v, s) {
			w.noteEndedByOneClock(memberSession{s.MemberId, id})
		} else if age < ttl {
			w.failf(check.CountedSilenceProperty, "", "session %d expired %v after a jump, and has a TTL of %v", id, age, ttl)
		} else if s.SuspendedAt != 0 {
			w.probe("suspended session expired")
		} else if !s.Noted {
			w.failf(check.CountedSilenceProperty, "", "session %d expired without being marked unresponsive", id)
		} else if age := w.since(w.leases.writtenAt[core.Ack{Session: id, Number: r.beforeMark}]); age < ttl {
			w.failf(check.CountedSilenceProperty, "", "session %d expired %v after renewal %d, and has a TTL of %v", id, age, r.beforeMark, ttl)
		}
	}
}

// checkExclusive is called when a copy gains a scope, which is the only way for an overlap to begin.
func (w *World) checkExclusive(scope string) {
	var beliefs []check.Belief
	holders := 0
	for _, c := range w.copies {
		if t, ok := c.holds(scope); ok && t.Failover == core.FailoverLease {
			holders++
			if w.Now >= max(w.leases.overlapTo, c.seen.overlapTo) {
				beliefs = append(beliefs, check.Belief{Process: c.Name, Token: t})
			}
		}
	}
	if holders > 1 && len(beliefs) < 2 {
		w.probe("leases overlap outside the assumptions")
	}
	check.NewExclusiveLease(w.report).Observe(w.Now, scope, beliefs)
}

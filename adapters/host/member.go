package host

import (
	"context"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

// withMember calls f with the own member, under its lock, unless there is none or the loop has ended.
func (h *Host) withMember(f func(m *lease.Member)) {
	h.memberMu.Lock()
	defer h.memberMu.Unlock()
	if h.member != nil {
		f(h.member)
	}
}

// tickMember lets the own member say what is due, to the own replica.
func (h *Host) tickMember(m *lease.Member) {
	now := h.clock.Now()
	m.RenewEarly(now) // most turns answer a heartbeat: the keepalive travels with that
	m.Tick(now)
	h.flushMember(m)
}

func (h *Host) flushMember(member *lease.Member) {
	out := member.TakeOutput()
	for _, m := range out.Messages {
		if m.Keepalive != nil && h.o.OnKeepalive != nil {
			h.o.OnKeepalive(false)
		}
		h.inbox.offer(log.Input{Member: &log.MemberInput{Conn: ownConn, Message: m}})
	}
	for _, c := range out.Changes {
		h.logChange(c)
		if h.o.OnMember != nil {
			h.o.OnMember(c)
		}
	}
}

func (h *Host) logChange(c lease.MemberChange) {
	switch c.Kind {
	case lease.ChangeSessionOpened:
		h.logger.Info("session opened", "session", uint64(c.Session))
	case lease.ChangeSessionLost:
		h.logger.Warn("session lost", "session", uint64(c.Session), "reason", c.Reason)
	case lease.ChangeRefused:
		h.logger.Warn("the registry refused this member", "reason", c.Reason)
	default:
		h.logger.Debug("grant changed", "kind", int(c.Kind), "scope", c.Token.Scope, "fence", c.Token.Fence, "reason", c.Reason)
	}
}

func (h *Host) stepMember(msg core.ReplicaMessage) {
	if msg.Ack != nil && h.o.OnKeepalive != nil {
		h.o.OnKeepalive(true)
	}
	h.withMember(func(m *lease.Member) { m.Step(h.clock.Now(), msg) })
}

// closeMember stops acting, closes the session and waits until that is in the log. It
// does not wait for a registry that cannot be reached longer than the leases last:
// afterwards nobody waits for this member.
func (h *Host) closeMember(ctx context.Context) error {
	worth := h.worthWaiting()
	h.withMember((*lease.Member).Close)
	h.inbox.poke()
	open, notReady := false, ""
	err := h.await(ctx, "the session to close (else its scopes are led anew when it expires)", func() bool {
		open, notReady = false, h.status().NotReadyReason
		h.withMember(func(m *lease.Member) { open = !m.Closed() })
		return !open || notReady != "" && h.clock.Now() >= worth
	})
	if err == nil && open {
		return fmt.Errorf("closing the session: %s", notReady)
	}
	return err
}

// worthWaiting is until when a hand-over is of use: while the member's lease lasts, and
// as long as a registrar may take to be replaced.
func (h *Host) worthWaiting() core.Time {
	now, held := h.Held()
	until := now.Add(2 * h.o.Core.ElectionTimeout)
	for _, x := range held {
		until = max(until, x.Until)
	}
	return until
}

// MemberID returns the id of this process's member, or "" if there is none.
func (h *Host) MemberID() string {
	if h.o.Member == nil {
		return ""
	}
	return h.o.Member.MemberID
}

// Holds reports whether this process's member holds a valid lease for the scope, and returns its token. It
// reads the clock on every call. Call it before each action, and act immediately.
func (h *Host) Holds(scope string) (core.Token, bool) {
	h.memberMu.Lock()
	defer h.memberMu.Unlock()
	if h.member == nil {
		return core.Token{}, false
	}
	now := h.clock.Now()
	t, holds := h.member.Holds(scope, now)
	if holds {
		t.ExpiresAtWall = wallclock.Now(h.clock).Add(h.member.Until(now).Sub(now)).UnixNano()
	}
	return t, holds
}

// Held returns the leaderships for which this process's member holds a valid lease, and the clock reading
// at which it checked them.
func (h *Host) Held() (now core.Time, held []lease.Holding) {
	h.memberMu.Lock()
	defer h.memberMu.Unlock()
	now = h.clock.Now()
	if h.member == nil {
		return now, nil
	}
	return now, h.member.Held(now)
}

// GiveUp resigns the leadership with the given fencing token. Stop all work under that token first. See
// [lease.Member.GiveUp].
func (h *Host) GiveUp(scope string, fence uint64) {
	h.withMember(func(m *lease.Member) { m.GiveUp(scope, fence) })
	h.inbox.poke()
}

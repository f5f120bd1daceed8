package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// session keeps the client's own lease, in one session after another. It drives the [lease.Member] between the [uplink], which
// carries its messages, and the [runner], which uses its leaderships.
type session struct {
	*common
	own    *holder
	uplink carrier
	user   sessionUser
	// onStart and onOpened are called with mu held, when the member starts and when it has opened a session.
	onStart  func()
	onOpened func(core.SessionID)
	opened   chan struct{} // holds a token when a request to open a session was answered
	closed   chan struct{} // holds a token when the session is closed

	// Guarded by mu.
	schedule
	started       bool
	opening       string    // the id of the request to open a session, while it is unanswered
	alignAt       core.Time // when to send the next keepalive early
	firstRevision uint64    // of the first welcome
	warnedOfTTL   bool
}

// carrier is what a [session] knows of its [uplink]. mu is held.
type carrier interface {
	start()
	status() linkStatus
	delivers(core.Time, core.MemberMessage) bool
	send(core.Time, core.MemberMessage)
	watch(now core.Time) (next core.Time)
	offerTurn() (taken bool) // mu is not held
	noteLostSession()
}

// sessionUser is what a [session] knows of the [runner]. mu is held.
type sessionUser interface {
	flush(*holder, core.Time)
	watchLease(h *holder, now core.Time) (next core.Time)
	withholds(core.MemberMessage) bool
	expect(*logpb.Command)
	replied(requestID string, answer *core.Error) (atLimit bool)
	standBehindTakes()
	failAll(error)
}

func newSession(shared *common, member *lease.Member) *session {
	s := &session{common: shared, opened: make(chan struct{}, 1), closed: make(chan struct{}, 1)}
	s.own = &holder{clock: shared.clock, member: member, transmit: s.send, wake: make(chan struct{}, 1)}
	return s
}

// start runs the member, once there is something to stand for. mu is held.
func (s *session) start() {
	if !s.started {
		s.started = true
		s.tasks.Go(s.loop)
		s.uplink.start()
		s.onStart()
	}
	signal(s.wanting)
	s.poke()
}

func (s *session) isStarted() bool    { return s.started }
func (s *session) id() core.SessionID { return s.own.member.Session() }
func (s *session) poke()              { s.own.poke() }

// flush hands out what the member said, and tells what changed. mu is held.
func (s *session) flush(now core.Time) { s.user.flush(s.own, now) }

// hasLeaseToLose reports whether the member must reach a node soon, to renew its lease or to release its scopes. mu is held.
func (s *session) hasLeaseToLose(now core.Time) bool {
	return int64(now) < s.own.until.Load() || s.own.member.Until(now) > now
}

// welcomed adopts the settings of a node. The member id never changes, because the session belongs to it. mu is held.
func (s *session) welcomed(now core.Time, w *controlpb.Welcome) error {
	if err := s.own.member.Widen(now, core.Epsilon(w.GetClockDriftPermille())); err != nil {
		return fmt.Errorf("the node's clock drift setting is not usable: %w", err)
	}
	if id := w.GetMemberId(); s.o.learnsMember && id != "" {
		s.learnedMember.CompareAndSwap(nil, &id)
	}
	s.raiseTTL(now, w)
	s.warnOfShortTTL(w)
	s.firstRevision = cmp.Or(s.firstRevision, w.GetRevision())
	return nil
}

// attached has the member repeat what a new node must know. mu is held.
func (s *session) attached(now core.Time) {
	s.own.member.Attached(now)
	s.flush(now)
	s.poke()
}

// send is the transmit function of the client's own holder. mu is held.
func (s *session) send(now core.Time, m core.MemberMessage) {
	if !s.uplink.status().attached || s.user.withholds(m) || !s.uplink.delivers(now, m) {
		return
	}
	if m.Command != nil {
		s.user.expect(m.Command)
	}
	if m.Keepalive != nil {
		s.planKeepalive(now)
	}
	if open := m.Command.GetOpenSession(); open != nil {
		s.opening = m.Command.GetRequestId()
		open.MemberId = s.memberID() // it may have been unknown when the request was made
		// A node would replace 0 with its current revision, and a late copy could then open a second session.
		m.Command.Base = cmp.Or(m.Command.Base, s.firstRevision)
	}
	s.uplink.send(now, m)
}

// step gives the member a node's message, and reports whether it has a lease now. mu is held.
func (s *session) step(now core.Time, m core.ReplicaMessage) (leased bool) {
	if m.Reply != nil && m.Reply.RequestID == s.opening {
		s.opening = ""
		signal(s.opened)
	}
	s.own.member.Step(now, m)
	return s.own.member.Until(now) > now
}

func (s *session) replied(requestID string, answer *core.Error) (atLimit bool) {
	return s.user.replied(requestID, answer)
}

// revoked finds out which grant a node has removed. mu is held.
func (s *session) revoked() {
	s.user.standBehindTakes()
	s.own.member.RepeatStands() // only the runs whose stands are refused now will end
	s.poke()
}

// refused ends every run, because no node will serve this member. mu is held.
func (s *session) refused(err error) { s.user.failAll(err) }

// changed takes the opening or the loss of a session. mu is held.
func (s *session) changed(change lease.MemberChange) {
	if change.Kind == lease.ChangeSessionOpened {
		s.onOpened(change.Session)
	} else {
		s.uplink.noteLostSession()
	}
}

var errUnclosed = errors.New("client: no node confirmed the end of the session in time; its scopes get new leaders when it expires")

// holdsLease reports whether the session's lease is valid, whether or not the member leads anything.
func (s *session) holdsLease() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	return s.own.member.Until(now) > now
}

// close ends the session while that is of use to anybody.
func (s *session) close() error {
	// A session can only be closed by its id. One that is being opened would win scopes and hold them until it expires.
	s.mu.Lock()
	ctx, cancel := context.WithTimeout(s.ctx, min(s.ttl(), answerWithin))
	defer cancel()
	for s.opening != "" && ctx.Err() == nil {
		s.mu.Unlock()
		select {
		case <-s.opened:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	s.own.member.Close()
	s.mu.Unlock()
	s.own.poke()
	select {
	case <-s.closed:
		return nil
	case <-time.After(min(s.ttl(), closeWithin)):
		return errUnclosed
	}
}

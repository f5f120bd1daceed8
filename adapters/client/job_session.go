package client

import (
	"crypto/rand"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/member/copylink"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// keepJobSession is how long a session that has just been used stays open for the next job.
	keepJobSession = 2 * time.Second
	// outlastStore is how long a session goes on trying to report a result. No lease runs out while the store is down.
	outlastStore = time.Hour
	// maxJobMessages limits the messages that wait between a job session and its copy, in each direction.
	maxJobMessages = 4 * core.MaxStands
)

// jobSession keeps a session that the service has opened for runs. It never campaigns. After a lost lease it opens
// another session, which releases the old one's scopes and reports their results.
type jobSession struct {
	holder
	link   copylink.Attachment[core.MemberMessage]
	inbox  chan core.ReplicaMessage
	outbox []core.MemberMessage

	first  core.SessionID
	ttl    time.Duration
	usedAt time.Time
	ending time.Time // when it began to close; zero while it takes runs
	late   bool      // it had a result to report then
}

// sessionsForRuns lists the sessions under which a run may begin. mu is held.
func (js *jobs) sessionsForRuns() (ids []uint64) {
	if id := js.own.member.Session(); id != 0 {
		ids = append(ids, uint64(id))
	}
	for _, s := range js.sessions {
		if s.ending.IsZero() && s.member.Session() == s.first {
			ids = append(ids, uint64(s.first))
		}
	}
	return ids
}

// refreshSessions keeps a repeated request from naming a session that was lost meanwhile.
func (js *jobs) refreshSessions(r *controlpb.TakeRunRequest) {
	js.mu.Lock()
	defer js.mu.Unlock()
	r.Sessions = js.sessionsForRuns()
}

// holderOf returns the holder of the session of a run, and adopts that session if it is new. mu is held.
func (js *jobs) holderOf(opened *controlpb.OpenSessionResponse, offered []uint64) (*holder, error) {
	id := core.SessionID(opened.GetSession())
	if i := slices.IndexFunc(js.sessions, func(s *jobSession) bool { return s.first == id }); i >= 0 {
		js.sessions[i].usedAt = time.Now()
		return &js.sessions[i].holder, nil
	}
	if js.o.Copy == nil || slices.Contains(offered, uint64(id)) {
		return js.own, nil
	}
	return js.adopt(opened)
}

// adopt starts to renew a new session. mu is held.
func (js *jobs) adopt(opened *controlpb.OpenSessionResponse) (_ *holder, err error) {
	s := &jobSession{
		holder: holder{clock: js.clock, wake: make(chan struct{}, 1)}, inbox: make(chan core.ReplicaMessage, maxJobMessages),
		first: core.SessionID(opened.GetSession()), ttl: opened.GetTtl().AsDuration(), usedAt: time.Now(),
	}
	config := js.o.memberConfig()
	config.TTL, config.Backoff, config.Prepares = s.ttl, js.o.TTL/10, false
	config.RenewalLead = opened.GetLease().AsDuration() - opened.GetKeepaliveInterval().AsDuration()
	if s.member, err = lease.NewMember(config, js.clock.Now()); err != nil {
		return nil, err
	}
	if s.link, err = js.o.Copy.(copylink.Replica[core.MemberMessage, core.ReplicaMessage]).Attach(s.deliver); err != nil {
		return nil, err
	}
	s.member.Adopt(s.first, opened.GetRevision(), js.o.TTL)
	s.transmit = func(_ core.Time, m core.MemberMessage) {
		if !js.runner.withholds(m) && len(s.outbox) < maxJobMessages {
			s.outbox = append(s.outbox, m)
		}
	}
	js.sessions, js.opening = append(js.sessions, s), rand.Text()
	js.runner.addHolder(&s.holder)
	js.busy.Go(func() { js.keep(s) })
	return &s.holder, nil
}

func (s *jobSession) deliver(m core.ReplicaMessage) {
	select {
	case s.inbox <- m:
		s.poke()
	default: // the member asks again
	}
}

// keep drives a job session until it has ended.
func (js *jobs) keep(s *jobSession) {
	defer s.link.Detach()
	for pause, open := js.turnOf(s); open; pause, open = js.turnOf(s) {
		select {
		case <-s.wake:
		case <-time.After(pause):
		}
	}
}

// turnOf does what is due for a job session, and returns how long nothing will be.
func (js *jobs) turnOf(s *jobSession) (pause time.Duration, open bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for range len(s.inbox) {
		m, now := <-s.inbox, js.clock.Now()
		s.member.Step(now, m)
		js.runner.flush(&s.holder, now)
	}
	now := js.clock.Now()
	s.member.Tick(now)
	js.runner.flush(&s.holder, now)
	for len(s.outbox) > 0 && s.link.Send(s.outbox[0]) {
		s.outbox = s.outbox[1:]
	}
	if js.closeIfUnused(s) {
		js.sessions = slices.DeleteFunc(js.sessions, func(other *jobSession) bool { return other == s })
		js.runner.removeHolder(&s.holder)
		return 0, false
	}
	if pause = turnEvery; len(s.outbox) > 0 {
		pause = time.Millisecond
	}
	return max(0, min(min(s.member.Deadline(), js.runner.watchLease(&s.holder, now)).Sub(now), pause)), true
}

// closeIfUnused reports whether the client is done with a session. While the process goes on, it tries to close it for as long as
// the lease could last, because the session may still hold a scope. mu is held.
func (js *jobs) closeIfUnused(s *jobSession) bool {
	if js.runner.uses(&s.holder) {
		s.usedAt = time.Now()
		return false
	}
	if s.ending.IsZero() {
		if js.takes > 0 || !js.closing && time.Since(s.usedAt) < keepJobSession { // a take may begin a run under it
			return false
		}
		s.ending, s.late = time.Now(), s.member.Reporting("")
	}
	if s.member.Session() != 0 && !s.member.Reporting("") { // otherwise the next session must first replace the lost one, or report
		s.member.Close()
	}
	if js.closing && !s.member.Closed() && time.Since(s.ending) >= min(s.ttl, closeWithin) {
		js.unclosed = errUnclosed
		return true
	}
	return s.member.Closed() || time.Since(s.ending) >= s.ttl && (!s.late || time.Since(s.ending) >= outlastStore)
}

// close is part of Close. All runs must be over.
func (js *jobs) close() error {
	js.mu.Lock()
	for _, s := range js.sessions {
		s.poke()
	}
	js.mu.Unlock()
	js.busy.Wait()
	return js.unclosed
}

package conform

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/system/clock"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	clusterID = "conform"
	memberID  = "member-1"
	scope     = "conform/scope"
	// The counters start far apart, so that a member which confuses them fails. Fences need more than 32 bits.
	firstPosition = 100
	firstRevision = 10_000
	firstFence    = 1 << 40
)

// setting is how the nodes misbehave. A scenario may change it at any time.
type setting struct {
	drift          core.Epsilon
	noElections    bool
	holdKeepalives bool // a keepalive is acknowledged only when the scenario releases it
	failKeepalive  bool // the next keepalive fails
	failReleases   bool // Resign and CloseSession fail without taking effect
	loseReply      bool // the next request that opens a session takes effect, but fails
	expired        bool // the member's first certificate is refused
	ca             int  // the CA of the certificates that the nodes show
}

// cluster is the state that the scripted nodes share: a registry with one scope, and a record of what the member has
// sent. Its sessions never expire by themselves.
type cluster struct {
	ttl   time.Duration
	clock clock.Source

	mu      sync.Mutex
	changed chan struct{} // closed and replaced after each update
	setting
	jobSetting
	jobRecord
	faults [nodeCount]fault

	revision, position uint64
	sessions           []*session // the index is the id minus 1
	leader             *session
	fence              uint64 // of the latest election
	ask                *core.Ask
	replies            map[string]*core.Result
	forged             *core.View // sent in place of its session's true view

	keepalives []*keepalive
	released   uint64 // the highest fence that the member has asked to release
}

// session is a session of the member.
type session struct {
	id               core.SessionID
	live             bool
	campaigns, rests bool
	abandoned        bool // the member opened the next session without ending this one
}

func newCluster(now clock.Source, ttl time.Duration, s scenario) *cluster {
	return &cluster{clock: now, ttl: ttl, setting: s.setting, jobSetting: s.job, changed: make(chan struct{}), replies: map[string]*core.Result{},
		jobRecord: jobRecord{taken: map[string]*controlpb.TakeRunResponse{}, begun: map[uint64]bool{}},
		revision:  firstRevision, position: firstPosition, fence: firstFence}
}

// update calls f with the lock held, holds an election if one is due, and wakes all waiters.
func (c *cluster) update(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	if s := c.latest(); s != nil && s.live && s.campaigns && !s.rests && c.leader == nil && !c.noElections {
		c.leader = s
		c.fence++
		c.viewChanged()
	}
	close(c.changed)
	c.changed = make(chan struct{})
}

// read calls f with the lock held.
func (c *cluster) read(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// await waits until cond, which is called with the lock held, is true. It returns false if ctx ends first.
func (c *cluster) await(ctx context.Context, cond func() bool) bool {
	for {
		c.mu.Lock()
		met, changed := cond(), c.changed
		c.mu.Unlock()
		if met {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// execute answers a request of the member that changes the registry.
func (c *cluster) execute(command *logpb.Command) (result *core.Result, err error) {
	c.update(func() {
		c.noteRelease(command)
		if c.failReleases && (command.GetResign() != nil || command.GetCloseSession() != nil) {
			err = errUnavailable
			return
		}
		if result = c.replies[command.RequestId]; result == nil {
			result, err = c.apply(command)
		}
		if err == nil && command.RequestId != "" {
			c.replies[command.RequestId] = result
		}
		if c.loseReply && command.GetOpenSession() != nil {
			c.loseReply, err = false, errUnavailable
		}
	})
	return result, err
}

// The methods below need the lock.

func (c *cluster) latest() *session {
	if len(c.sessions) == 0 {
		return nil
	}
	return c.sessions[len(c.sessions)-1]
}

func (c *cluster) liveSession(id uint64) (*session, error) {
	switch {
	case id == 0 || id > uint64(len(c.sessions)):
		return nil, &core.Error{Code: core.CodeNotFound, Field: "session", Message: "the session was never opened"}
	case !c.sessions[id-1].live:
		return nil, errSessionEnded
	}
	return c.sessions[id-1], nil
}

// noteRelease records a request that would let another member lead.
func (c *cluster) noteRelease(command *logpb.Command) {
	if c.leader == nil {
		return
	}
	id := uint64(c.leader.id)
	resigns := slices.ContainsFunc(command.GetResign().GetGivenUp(), func(l *logpb.Leadership) bool { return l.Fence == c.fence })
	if resigns || command.GetCloseSession().GetSession() == id || command.GetOpenSession().GetReplaces() == id {
		c.released = c.fence
	}
}

func (c *cluster) apply(command *logpb.Command) (*core.Result, error) {
	if open := command.GetOpenSession(); open != nil {
		return c.open(open)
	}
	s, err := c.liveSession(max(command.GetCloseSession().GetSession(), command.GetStand().GetSession(),
		command.GetWithdraw().GetSession(), command.GetResign().GetSession()))
	if err != nil {
		return nil, err
	}
	switch k := command.Kind.(type) {
	case *logpb.Command_CloseSession:
		c.end(s)
	case *logpb.Command_Stand:
		s.campaigns = true
	case *logpb.Command_Withdraw:
		s.campaigns = false
	case *logpb.Command_Resign:
		c.recordResults(k.Resign.Finished)
		s.rests = (s.rests || slices.Contains(k.Resign.Rests, scope)) && !slices.Contains(k.Resign.Ready, scope)
		if c.leader == s && c.released == c.fence {
			c.depose()
		}
	}
	c.revision++
	return &core.Result{Revision: c.revision}, nil
}

// open opens a session. The previous one ends, as it would have expired.
func (c *cluster) open(o *logpb.OpenSession) (*core.Result, error) {
	if ttl := time.Duration(o.TtlNs); (ttl - c.ttl).Abs() > time.Millisecond {
		return nil, core.Invalid("ttl", "is %v, but the suite needs %v; read it from %s", ttl, c.ttl, TTLVariable)
	}
	if old := c.latest(); old != nil && old.live {
		old.abandoned = o.Replaces != uint64(old.id)
		c.end(old)
	}
	s := &session{id: core.SessionID(len(c.sessions) + 1), live: true, campaigns: len(o.Stands) > 0, rests: slices.Contains(o.Rests, scope)}
	c.sessions = append(c.sessions, s)
	c.viewChanged()
	return &core.Result{Revision: c.revision, Session: uint64(s.id)}, nil
}

func (c *cluster) end(s *session) {
	s.live = false
	if c.leader == s {
		c.depose()
	}
}

func (c *cluster) depose() {
	c.leader, c.ask = nil, nil
	c.viewChanged()
}

func (c *cluster) viewChanged() {
	c.revision++
	c.position++
}

// requestHandover asks the leader for the scope, or with nil withdraws that request.
func (c *cluster) requestHandover(ask *core.Ask) {
	if c.leader != nil {
		c.ask = ask
		c.viewChanged()
	}
}

// view returns the view to send. Only a member that asks for incremental views may get one.
func (c *cluster) view(s *session, incremental bool) *core.View {
	if f := c.forged; f != nil && f.Session == s.id && (f.After == 0 || incremental) {
		return f
	}
	v := &core.View{Session: s.id, Revision: c.revision, Position: c.position, Live: true}
	if c.leader == s {
		v.Grants = grants(s.id, c.fence, c.ask)
	}
	return v
}

func grants(id core.SessionID, fence uint64, ask *core.Ask) []core.Grant {
	now := time.Now()
	return []core.Grant{{Ask: ask, Token: core.Token{Scope: scope, ScopeKind: "custom", LeaderID: memberID, Session: id,
		Term: fence - firstFence, Fence: fence, IssuedAtWall: now.UnixNano(), ExpiresAtWall: now.Add(time.Hour).UnixNano()}}}
}

package service

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// The labels and candidacies of all sessions share core.MaxSessionBytes. A member may fill three quarters of what the
// other members leave, so it never takes the last room.
//
// The nodes check that, and not the registry, so it holds under every protocol. A node cannot see the requests that are on
// their way through other nodes. Each node therefore lets only a small part of the free room be on its way for one member.
const (
	// unconfirmedShare is that part for all nodes together: one in this many bytes.
	unconfirmedShare = 8
	// A census is repeated when it is censusAge old. Before a refusal, refusalAge or refusalBytes of growth are enough.
	censusAge, refusalAge = time.Second, 20 * time.Millisecond
	refusalBytes          = 32 << 10
	// standOverhead is what the registry charges for a candidacy besides its selector.
	standOverhead = 32
	// memberSessionBytes leaves out the nodes' reserve, as the registry does.
	memberSessionBytes = core.MaxSessionBytes / 64 * 63
)

// sessionShares estimates each member's bytes from a census of the sessions and the requests admitted since.
type sessionShares struct {
	mu sync.Mutex

	at           time.Time
	nodes, total int
	sessions     map[core.SessionID]sessionSize
	counted      map[string]int // by member

	requests    map[string]growth // that the census does not include, by request id
	unconfirmed map[string]int    // their bytes, by member
	grown       int               // bytes admitted since the census
}

type sessionSize struct {
	stands []*logpb.Stand
	bytes  int
}

type growth struct {
	member string
	bytes  int
	at     time.Time
}

// checkShare refuses a complete command that would give its member more than its share of the session table.
func (s *Server) checkShare(c *logpb.Command) error {
	if c.GetOpenSession() == nil && c.GetStand() == nil || s.o.Cluster == core.DirectCluster { // whose few sessions always fit
		return nil
	}
	more := growth{member: c.GetQuota().GetMemberId(), at: time.Now()}
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) { more.bytes = bytesAdded(g, c) })
	t := s.shares
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, retry := t.requests[c.RequestId]; retry || more.bytes <= 0 {
		return nil
	}
	if age := time.Since(t.at); age >= censusAge || (age >= refusalAge || t.grown >= refusalBytes) && t.refusal(more) != nil {
		t.takeCensus(s.o.Source, s.o.Window)
	}
	if err := t.refusal(more); err != nil {
		return err
	}
	t.requests[c.RequestId] = more
	t.unconfirmed[more.member] += more.bytes
	t.grown += more.bytes
	return nil
}

func (t *sessionShares) refusal(more growth) error {
	own, unconfirmed, free := t.counted[more.member], t.unconfirmed[more.member], memberSessionBytes-t.total
	switch share := (own + free) / 4 * 3; {
	case own+unconfirmed+more.bytes > share:
		return core.OverLimit("stands", "the labels and selectors of member %s would exceed its share of the session table, now %d bytes; "+
			"close unused sessions, or select by kind or label instead of by id", more.member, share)
	case unconfirmed > free/unconfirmedShare/t.nodes:
		return core.Refuse(core.CodeOverloaded, "member %s has %d bytes of new sessions and candidacies pending; this request was not executed, retry later",
			more.member, unconfirmed)
	}
	return nil
}

// takeCensus counts the sessions, and forgets the requests that were answered or have timed out.
func (t *sessionShares) takeCensus(source Source, timeout time.Duration) {
	var live []registry.SessionStatus
	requests := t.requests
	t.at, t.total, t.grown = time.Now(), 0, 0
	t.counted, t.unconfirmed, t.requests = map[string]int{}, map[string]int{}, map[string]growth{}
	source.View(func(g *registry.Registry, _ replica.Status) {
		live, t.nodes = g.Sessions(), max(len(g.NodeTable()), 3) // an external store has no table
		for id, r := range requests {
			if g.Reply(id) == nil && t.at.Sub(r.at) < timeout {
				t.requests[id] = r
				t.unconfirmed[r.member] += r.bytes
			}
		}
	})
	before := t.sessions
	t.sessions = make(map[core.SessionID]sessionSize, len(live))
	for _, session := range live {
		size, known := before[session.ID]
		if !known || !slices.Equal(size.stands, session.Stands) {
			size = sessionSize{session.Stands, bytesOf(session)}
		}
		t.sessions[session.ID] = size
		t.counted[session.MemberID] += size.bytes
		t.total += size.bytes
	}
}

// bytesAdded returns by how much a command that opens a session or adds a candidacy would grow the table.
func bytesAdded(g *registry.Registry, c *logpb.Command) int {
	if g.Reply(c.RequestId) != nil {
		return 0
	}
	if open := c.GetOpenSession(); open != nil {
		replaced, _ := g.Session(core.SessionID(open.Replaces))
		return bytesOf(registry.SessionStatus{Labels: open.Labels, Address: open.Address, Process: open.Process, Stands: open.Stands}) - bytesOf(replaced)
	}
	session, _ := g.Session(core.SessionID(c.GetStand().GetSession()))
	if slices.ContainsFunc(session.Stands, func(st *logpb.Stand) bool { return core.SameSelector(st.Selector, c.GetStand().GetSelector()) }) {
		return 0
	}
	return standOverhead + proto.Size(c.GetStand().GetSelector())
}

func bytesOf(s registry.SessionStatus) int {
	size := proto.Size(&logpb.Session{Labels: s.Labels, Address: s.Address, Process: s.Process})
	for _, st := range s.Stands {
		size += standOverhead + proto.Size(st.Selector)
	}
	return size
}

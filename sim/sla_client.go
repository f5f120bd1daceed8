package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// sdkClient chooses a member's node with the timing of the Go SDK. Runs with random faults use a simpler and less
// patient member, which would lose leases that the SDK keeps.
type sdkClient struct {
	m     *member
	rng   *rand.Rand
	order []int // of the replicas, tried in turn
	turn  int
	tcp   bool

	dialed   []*replica    // with which a handshake has been paid for
	former   []*conn       // silent connections, which stay open until one connection answers
	askedAt  int64         // when the oldest unanswered message was sent; 0: all are answered
	silentAt int64         // when that makes the node count as silent
	slowest  time.Duration // a decaying maximum of the times that answers took
	search   int           // number of the current search for another node; older searches stop
}

// maxHeadStart is the longest that the SDK waits for one node before it also calls the next.
const maxHeadStart = 3 * sec

func (r *slaRun) clientOf(c *conn) client { return &r.clients[c.member.index] }

func (s *sdkClient) patience() time.Duration {
	if s.m.ttl < sec {
		return min(max(s.m.ttl/5, s.slowest*3/2), s.m.ttl*2/5)
	}
	return min(min(s.m.ttl/5, sec)+s.slowest, s.m.ttl*2/5)
}

// reset is called when the member's process has ended.
func (s *sdkClient) reset() {
	s.former, s.askedAt, s.slowest = nil, 0, 0
	s.search++
}

// sent starts the timer for the answer to a message.
func (s *sdkClient) sent(c *conn, msg core.MemberMessage) {
	w, ttl := s.m.w, s.m.ttl
	wait := s.patience()
	if msg.Keepalive != nil && c.answered {
		wait = max(wait, core.KeepaliveInterval(ttl))
	}
	due := w.Now + int64(wait+ttl/20) + s.rng.Int64N(int64(ttl/20))
	if c.replica.cpu != nil {
		if !s.holdsLease() {
			due = max(due, w.Now+int64(answerWithin))
		}
		for _, f := range s.former {
			f.transmit(msg)
		}
	}
	if s.askedAt == 0 {
		s.askedAt, s.silentAt = w.Now, never
	}
	if due >= s.silentAt {
		return
	}
	s.silentAt = due
	w.At(due, func() {
		if s.askedAt != 0 && s.silentAt == due {
			s.findNode()
		}
	})
}

// heard makes the connection that answered the only one.
func (s *sdkClient) heard(c *conn) {
	if s.askedAt != 0 {
		s.slowest = max(time.Duration(s.m.w.Now-s.askedAt), s.slowest-s.slowest/8)
	}
	s.askedAt, c.answered = 0, true
	c.failedSession = c.failedSession && !s.holdsLease()
	s.search++
	if len(s.former) == 0 {
		return
	}
	for _, other := range append(s.former, s.m.conn) {
		if other != c {
			other.detach()
		}
	}
	s.m.conn, s.former = c, nil
}

func (s *sdkClient) keeps(c *conn) bool { return slices.Contains(s.former, c) }

func (s *sdkClient) reportsBreaks() bool { return s.tcp }

func (s *sdkClient) arrives(c *conn) bool {
	open := c.replicaRuns() && c.replica.conns[c.id] != nil
	if !open {
		s.closedByNode(c) // a TCP reset, or an ICMP port-unreachable reply
	}
	return open
}

func (s *sdkClient) replicaDied(c *conn) {
	if s.tcp {
		s.closedByNode(c)
	}
}

// closedByNode tells the member, if it can be reached, that a connection no longer exists.
func (s *sdkClient) closedByNode(c *conn) {
	c.w.network.Send(c.replica.at, c.member.at, func() {
		if c.current() && s.m.conn == c && !c.closed {
			c.closed = true
			s.findNode()
		}
	})
}

func (s *sdkClient) findNode() {
	s.search++
	s.call(s.search, s.patience()/2)
}

// call connects to the next node. It goes on to another if that node refuses, or does not answer within headStart.
func (s *sdkClient) call(search int, headStart time.Duration) {
	m, w := s.m, s.m.w
	if search != s.search || !m.Up {
		return
	}
	if s.stays() {
		w.After(slaPoll, func() { s.call(search, headStart) })
		return
	}
	r := s.next()
	rtt := 2 * w.network.Delay(m.at, r.at)
	switch {
	case m.Paused || !w.network.Open(m.at, r.at):
		w.After(headStart, func() { s.call(search, min(2*headStart, maxHeadStart)) })
	case !r.Up:
		if s.turn == 0 {
			rtt += m.ttl / 20 // the pause after each round
		}
		w.After(rtt, func() { s.call(search, headStart) })
	case r.cpu != nil:
		s.dial(search, r, rtt, headStart)
	default:
		w.After(2*rtt, func() { // a handshake, and the opening of the stream
			if search == s.search {
				s.attachTo(r)
			}
		})
	}
}

func (s *sdkClient) attachTo(r *replica) {
	if s.m.conn != nil {
		s.former = append(slices.DeleteFunc(s.former, func(c *conn) bool { return c.replica == r }), s.m.conn)
	}
	s.askedAt = 0
	s.m.w.attach(s.m, r)
	s.m.conn.overloaded = r.speed.overloaded
}

// next returns the next replica in turn, but not the current one if there is another.
func (s *sdkClient) next() (r *replica) {
	for range s.order {
		r = s.m.w.replicas[s.order[s.turn]]
		s.turn = (s.turn + 1) % len(s.order)
		if s.m.conn == nil || r != s.m.conn.replica {
			break
		}
	}
	return r
}

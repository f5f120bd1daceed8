package streams

import (
	"sync"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/stream"
)

// takePlace admits a subscriber. Its scope need not exist: the stream then begins with an empty snapshot.
func (s *Server) takePlace(caller access.Caller, r *Subscriber) error {
	if r.Scope != "" {
		if err := core.CheckScopePattern(r.Scope); err != nil {
			return err
		}
	}
	switch err := stream.DoubtAfterElection(s.o.Source); {
	case err != nil && !r.Patient:
		return err
	case s.o.Life.Err() != nil:
		return ErrClosing
	}
	open, ok := s.readers[r.API].take(caller.Key, s.node.StreamQuotas())
	if ok {
		return nil
	}
	s.o.Metrics.StreamRefused(r.API)
	return s.node.RefuseAtLimit(caller, open)
}

// places counts the event streams of one API.
type places struct {
	mu   sync.Mutex
	open int
	held map[string]int // by the key of each caller that has any
}

func newPlaces() *places { return &places{held: map[string]int{}} }

// take counts a stream if there is room, and returns how many are open. A caller gets at most half of the spare room that
// it finds, so a few large services cannot lock out the next caller.
func (p *places) take(caller string, q access.Quotas) (open int, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ok = p.open < q.EventStreams || p.held[caller] < q.EventStreams+q.SpareEventStreams-p.open; ok {
		p.open++
		p.held[caller]++
	}
	return p.open, ok
}

func (p *places) release(caller string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open--
	if p.held[caller]--; p.held[caller] == 0 {
		delete(p.held, caller)
	}
}

func (p *places) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open
}

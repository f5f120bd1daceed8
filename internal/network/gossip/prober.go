package gossip

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/core"
)

const (
	// maxWatched is how many members are probed in one period; more take turns.
	maxWatched = 64
	// watchRefresh is how often it is asked whom to watch. Suspects that are not watched are
	// probed then, maxSuspects of them, so that it is noticed when they answer. Where everything
	// is slow all seem suspect, and haste would only make it slower.
	watchRefresh = 500 * time.Millisecond
	maxSuspects  = 8
	// maxWaiting bounds the probes of one watched member that wait for an answer.
	maxWaiting = 8
)

// prober asks the members that matter, again and again, whether they are there. A member that
// misses several probes in a row is suspect. A round in which this process was late, or
// did not hear even itself, says nothing of others.
type prober struct {
	*roster
	self target
	ping func(target) error // returns once the member has answered, or an error after a while

	running sync.WaitGroup
	probed  map[string]*probed
	turn    int
}

// target is a member to be probed.
type target struct{ id, address string }

// probed is what is known of one target.
type probed struct {
	waiting, answers atomic.Int64
	asked            bool  // in the last round
	before           int64 // answers when that began
	missed           int   // rounds in a row without an answer
}

func (s *probed) silent() bool { return s.asked && s.answers.Load() == s.before }

// run probes until ctx ends. There are no rounds while nobody is to be watched.
func (p *prober) run(ctx context.Context) {
	defer p.running.Wait()
	refresh, period := time.Tick(watchRefresh), time.Tick(p.options.WatchPeriod)
	wanted, last := p.options.Watch(), time.Now()
	for {
		rounds := period
		if len(wanted) == 0 && len(p.probed) == 0 {
			rounds = nil
		}
		select {
		case <-ctx.Done():
			return
		case <-refresh:
			wanted = p.options.Watch()
			p.askSuspects()
			if rounds == nil { // so that the first round has a whole period
				period = time.Tick(p.options.WatchPeriod)
			}
		case <-rounds:
			p.judge(time.Since(last))
			last = time.Now()
			p.askWatched(wanted)
		}
	}
}

// askWatched begins a round, and forgets the members that are no longer watched.
func (p *prober) askWatched(wanted []string) {
	var watched []target
	known := p.probed
	p.probed = map[string]*probed{}
	for _, id := range wanted {
		p.with(id, func(rec *record) {
			if !rec.gone() && id != p.self.id {
				watched = append(watched, target{id, rec.Address})
				p.probed[id] = cmp.Or(known[id], &probed{})
			}
		})
	}
	p.counts.change(func(s *Stats) { s.Watched = uint64(len(watched)) })
	if len(watched) == 0 {
		return
	}
	for range min(len(watched), maxWatched) {
		p.turn = (p.turn + 1) % len(watched)
		p.ask(watched[p.turn], p.probed[watched[p.turn].id])
	}
	p.probed[p.self.id] = cmp.Or(known[p.self.id], &probed{})
	p.ask(p.self, p.probed[p.self.id])
}

// askSuspects probes a few of the suspects that are not watched.
func (p *prober) askSuspects() {
	suspects := p.where(func(rec *record) bool { return rec.Health == core.HealthSuspect && p.probed[rec.ID] == nil })
	for _, i := range rand.Perm(len(suspects))[:min(len(suspects), maxSuspects)] {
		p.ask(target{suspects[i].ID, suspects[i].Address}, &probed{})
	}
}

// ask sends one probe.
func (p *prober) ask(t target, s *probed) {
	if s.waiting.Load() >= maxWaiting {
		return
	}
	s.asked, s.before = true, s.answers.Load()
	s.waiting.Add(1)
	p.running.Go(func() {
		defer s.waiting.Add(-1)
		if p.ping(t) != nil {
			return
		}
		s.answers.Add(1)
		if t != p.self {
			p.counts.change(func(s *Stats) { s.ProbesAnswered++ })
			p.answered(t.id)
		}
	})
}

// judge ends a round that took so long.
func (p *prober) judge(took time.Duration) {
	late := took > p.options.WatchPeriod*3/2
	// Where a node's own address does not lead back to it, its own answers never come, and do not count.
	own := p.probed[p.self.id]
	deaf := own != nil && own.before > 0 && own.silent()
	for id, s := range p.probed {
		switch {
		case s == own || !s.asked:
		case !s.silent():
			s.missed = 0
		case late || deaf:
			p.counts.change(func(s *Stats) { s.ProbesUnsure++ })
		default:
			p.counts.change(func(s *Stats) { s.ProbesMissed++ })
			if s.missed++; s.missed == p.options.WatchMisses {
				p.suspect(id, s.missed)
			}
		}
		s.asked = false
	}
}

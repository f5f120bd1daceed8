package check

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// BoundedExpiry: a silent session is expired in time. In one term that is TTL(1+ε)/(1-ε),
// plus a slack for network delay and commit. If terms change, every whole term adds what it
// noted: with N the silence after which a note is made, a term of length k·N/(1-ε) + slack
// adds k·N, and the session is gone when the sum reaches TTL(1+ε).
//
// Only healthy time of a term counts: while a registrar leads the log and no fault separates
// it from a majority.
type BoundedExpiry struct {
	report  Report
	epsilon core.Epsilon
	slack   time.Duration
	term    bool
	since   int64 // start of the healthy term
	silent  map[core.SessionID]*silence
}

// silence is how long a session was not heard.
type silence struct {
	ttl   time.Duration
	since int64
	noted int64 // how many N were noted in earlier terms
	told  bool
	terms int
}

// NewBoundedExpiry allows slack for network delay and commit in each term.
func NewBoundedExpiry(report Report, epsilon core.Epsilon, slack time.Duration) *BoundedExpiry {
	return &BoundedExpiry{report: report, epsilon: epsilon, slack: slack, silent: map[core.SessionID]*silence{}}
}

// Opened is called when a session is in the registry.
func (c *BoundedExpiry) Opened(at int64, id core.SessionID, ttl time.Duration) {
	if c.silent[id] == nil {
		c.silent[id] = &silence{ttl: ttl, since: at}
	}
}

// Heard is called when a keepalive of the session reached a replica.
func (c *BoundedExpiry) Heard(at int64, id core.SessionID) {
	if s := c.silent[id]; s != nil {
		s.since, s.noted, s.terms = at, 0, 0
	}
}

// Ended is called when the session is gone.
func (c *BoundedExpiry) Ended(id core.SessionID) { delete(c.silent, id) }

// TermBegan is called when a healthy term begins.
func (c *BoundedExpiry) TermBegan(at int64) {
	c.TermEnded(at)
	c.term, c.since = true, at
}

// TermEnded is called when the term, or its health, ends.
func (c *BoundedExpiry) TermEnded(at int64) {
	if !c.term {
		return
	}
	c.Check(at)
	for _, s := range c.silent {
		if k := c.stretches(s, at); k > 0 {
			s.noted += k
			s.terms++
		}
	}
	c.term = false
}

// Check looks for sessions that should be gone by now.
func (c *BoundedExpiry) Check(at int64) {
	if !c.term {
		return
	}
	var long []core.SessionID // within the slack a term adds nothing
	for id, s := range c.silent {
		if time.Duration(at-max(c.since, s.since)) > c.slack {
			long = append(long, id)
		}
	}
	slices.Sort(long)
	for _, id := range long {
		c.checkOne(at, id, c.silent[id])
	}
}

func (c *BoundedExpiry) checkOne(at int64, id core.SessionID, s *silence) {
	if s.told {
		return
	}
	within := time.Duration(at - max(c.since, s.since))
	if whole := c.inTrueTime(c.epsilon.Stretch(s.ttl)) + c.slack; within > whole {
		s.told = true
		c.report.session(BoundedExpiryProperty, at, id, "session %d, silent for %v, was not expired within %v of one healthy term", id, time.Duration(at-s.since), whole)
		return
	}
	n := core.NoteAfter(s.ttl)
	need := (int64(c.epsilon.Stretch(s.ttl)) + int64(n) - 1) / int64(n)
	if total := s.noted + c.stretches(s, at); total >= need {
		s.told = true
		c.report.session(BoundedExpiryProperty, at, id, "session %d, silent for %v, was not expired after %d notes' worth of healthy terms (%d before this one); %d are enough",
			id, time.Duration(at-s.since), total, s.terms, need)
	}
}

// stretches is how many N of silence the current term must have noted.
func (c *BoundedExpiry) stretches(s *silence, at int64) int64 {
	within := time.Duration(at-max(c.since, s.since)) - c.slack
	if within <= 0 {
		return 0
	}
	return int64(within / c.inTrueTime(core.NoteAfter(s.ttl)))
}

// inTrueTime is the true time in which a slow clock measures d: d/(1-ε).
func (c *BoundedExpiry) inTrueTime(d time.Duration) time.Duration {
	const precise = 1_000_000
	kept := int64(c.epsilon.Shrink(precise))
	return time.Duration((int64(d)/kept + 1) * precise)
}

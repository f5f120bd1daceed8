package check

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// SplitBrainReported: an untouched registrar reports a member that goes on claiming what the log
// does not give it, a TTL and some time after it began. It reports one claim of each session.
type SplitBrainReported struct {
	report Report
	within time.Duration
	claims map[core.SessionID]*falseClaim
	told   map[claimant]bool // kept, since each of them is reported once
	recent map[string]bool   // members that were reported in this term
}

type claimant struct {
	member, scope string
	fence         uint64
}

// falseClaim was in every keepalive of a session from since to last. The registrar reports only a claim that is
// repeated, so time after the last keepalive does not count: the member may have crashed or been paused.
type falseClaim struct {
	claimant
	since, last int64
	ttl         time.Duration
}

func NewSplitBrainReported(report Report, within time.Duration) *SplitBrainReported {
	return &SplitBrainReported{report: report, within: within, claims: map[core.SessionID]*falseClaim{}, told: map[claimant]bool{}, recent: map[string]bool{}}
}

// Claims is called for each keepalive with a claim that the log contradicts.
func (c *SplitBrainReported) Claims(at int64, id core.SessionID, ttl time.Duration, member string, claim core.Claim) {
	who := claimant{member, claim.Scope, claim.Fence}
	if f := c.claims[id]; f == nil || f.claimant != who {
		c.claims[id] = &falseClaim{claimant: who, since: at, ttl: ttl}
	}
	c.claims[id].last = at
}

// Agrees is called for each other keepalive.
func (c *SplitBrainReported) Agrees(id core.SessionID) { delete(c.claims, id) }

// Registrar is called when another term begins, or nobody is registrar any more.
func (c *SplitBrainReported) Registrar() {
	clear(c.claims)
	clear(c.recent)
}

// Told notes a report.
func (c *SplitBrainReported) Told(r *core.Record) {
	c.told[claimant{r.MemberId, r.Scope, r.Fence}] = true
	c.recent[r.MemberId] = true
}

// Check looks for claims that should have been reported by now.
func (c *SplitBrainReported) Check(at int64) {
	for _, id := range core.SortedKeys(c.claims) {
		f := c.claims[id]
		if time.Duration(f.last-f.since) > f.ttl+c.within && !c.told[f.claimant] && !c.recent[f.member] {
			c.told[f.claimant] = true
			c.report.scope(SplitBrainReportedProperty, at, f.scope, "%s has claimed %s under fence %d for %v, which the log does not give it, and nobody reports it", f.member, f.scope, f.fence, time.Duration(f.last-f.since))
		}
	}
}

package check

import (
	"slices"

	"github.com/omnirelay/leadership/core"
)

// This file keeps released names that the simulator no longer uses. It now checks elections and handovers by comparing
// the registry before and after each entry.

// ElectionRule: of the members that can lead a scope, the rule of the registry elects one
// that was heard before a silent one, then the assignee, the preferred one, a stable one, one in
// a better zone, the one with the highest priority, then the one that leads least for its weight. The one that gave the scope up
// comes last, or before the silent ones if it was asked to, and one that rests is not elected.
//
// Deprecated: Run the simulator, which checks [ElectionRuleProperty] itself.
type ElectionRule struct{ report Report }

func NewElectionRule(report Report) *ElectionRule { return &ElectionRule{report: report} }

// Candidate is a session that can be elected, as it was before the election.
type Candidate struct {
	Session                   core.SessionID
	GaveUp, Silent, Preferred bool
	// Asked means that it gave the scope up on request. It then comes before silent candidates.
	Asked    bool
	Priority int32
	// Led is how many scopes it leads, below 0: unknown. Weight is its share of them.
	Led, Weight int
	// Assigned means that a coordinator has assigned the scope to it.
	Assigned bool
	// Unstable means that it has not been responsive for as long as the scope's placement requires.
	Unstable bool
	// ZoneRank is the place of its zone in the scope's placement. The lower place wins.
	ZoneRank int
	// SpreadZone is its zone if the scope is spread over zones. Loads are then compared only within a zone.
	SpreadZone string
}

// Rests reports the election of a session that could not lead the scope.
func (c *ElectionRule) Rests(at int64, t core.Token) {
	c.report.scope(ElectionRuleProperty, at, t.Scope, "%s is elected for %s, from which session %d rests", t.LeaderID, t.Scope, t.Session)
}

// Elected checks an election against all who could have won it.
func (c *ElectionRule) Elected(at int64, t core.Token, all []Candidate) {
	var winner *Candidate
	for i := range all {
		if all[i].Session == t.Session {
			winner = &all[i]
		}
	}
	for i := range all {
		if o := &all[i]; winner != nil && o != winner && o.before(winner) {
			c.report.scope(ElectionRuleProperty, at, t.Scope, "%s is elected for %s with %+v, and there was %+v", t.LeaderID, t.Scope, *winner, *o)
			return
		}
	}
}

// before reports whether the rule certainly prefers c to b.
func (c *Candidate) before(b *Candidate) bool {
	if (c.Asked || b.Asked) && c.Silent != b.Silent {
		return b.Silent
	}
	for _, x := range [][2]bool{
		{b.GaveUp, c.GaveUp}, {b.Silent, c.Silent}, {c.Assigned, b.Assigned}, {c.Preferred, b.Preferred}, {b.Unstable, c.Unstable},
		{c.ZoneRank < b.ZoneRank, b.ZoneRank < c.ZoneRank},
	} {
		if x[0] != x[1] {
			return x[0]
		}
	}
	if c.Priority != b.Priority {
		return c.Priority > b.Priority
	}
	return c.SpreadZone == b.SpreadZone && c.Led >= 0 && b.Led >= 0 && (c.Led+1)*b.Weight < (b.Led+1)*c.Weight
}

// HandedOver checks who follows a holder that was asked to hand over to a member that can
// lead.
func (c *OrderlyHandOver) HandedOver(at int64, to string, t core.Token) {
	if t.LeaderID != to {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s was asked for on behalf of %s, and %s got it", t.Scope, to, t.LeaderID)
	}
}

// PendingRequest is a request to a holder at one revision.
type PendingRequest struct {
	core.Ask
	// DueWall is when the holder's time ends; 0: it has no limit.
	DueWall int64
}

// Amended checks that a further command has neither extended the deadline of a pending request nor
// dropped its successor.
func (c *OrderlyHandOver) Amended(at int64, t core.Token, before, after PendingRequest) {
	if before.DueWall != 0 && !after.Final && (after.DueWall == 0 || after.DueWall > before.DueWall) {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "the deadline of %s for %s moved from %d to %d", t.LeaderID, t.Scope, before.DueWall, after.DueWall)
	}
	if before.To != "" && after.To == "" && after.Reason != core.AskRetire {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s was to go to %s, and the request no longer says so", t.Scope, before.To)
	}
}

// Successor checks that a handover elects no silent session while a responsive one could lead.
func (c *OrderlyHandOver) Successor(at int64, t core.Token, all []Candidate) {
	silent := slices.ContainsFunc(all, func(x Candidate) bool { return x.Session == t.Session && x.Silent })
	if silent && slices.ContainsFunc(all, func(x Candidate) bool { return !x.Silent }) {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s is handed over to %s, which is silent, although others are heard", t.Scope, t.LeaderID)
	}
}

// MovedAnyway reports a scope that left its holder although the handover was cancelled.
func (c *OrderlyHandOver) MovedAnyway(at int64, t core.Token) {
	c.report.scope(OrderlyHandOverProperty, at, t.Scope, "the handover of %s was cancelled, and %s got it", t.Scope, t.LeaderID)
}

// Undone reports that rebalancing asks for a scope which an operator has just moved.
func (c *OrderlyHandOver) Undone(at int64, t core.Token) {
	c.report.scope(OrderlyHandOverProperty, at, t.Scope, "an operator has just moved %s to %s, and rebalancing asks for it", t.Scope, t.LeaderID)
}

// EligibleOnly: no member is elected that is cordoned, that the log calls ineligible because
// of gossip, or that does not stand for the scope.
//
// Deprecated: Run the simulator, which checks [EligibleOnlyProperty] itself.
type EligibleOnly struct{ report Report }

func NewEligibleOnly(report Report) *EligibleOnly { return &EligibleOnly{report: report} }

// Elected checks an election. barred says that the winner was ineligible both before and
// after the entry, and nothing in the entry could have changed that. stands says whether it
// stands for the scope.
func (c *EligibleOnly) Elected(at int64, t core.Token, barred, stands bool) {
	if !stands {
		c.report.scope(EligibleOnlyProperty, at, t.Scope, "%s is elected for %s under fence %d and does not stand for it", t.LeaderID, t.Scope, t.Fence)
	}
	if barred {
		c.report.scope(EligibleOnlyProperty, at, t.Scope, "%s is elected for %s under fence %d, and the log says that it may not be", t.LeaderID, t.Scope, t.Fence)
	}
}

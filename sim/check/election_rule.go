package check

import "github.com/omnirelay/leadership/core"

// ElectionRule: of the members that can lead a scope, the rule of the registry elects one
// that was heard before a silent one, then the assignee, the preferred one, a stable one, one in
// a better zone, the one with the highest priority, then the one that leads least for its weight. The one that gave the scope up
// comes last, or before the silent ones if it was asked to, and one that rests is not elected.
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

package election

import "github.com/omnirelay/leadership/core/registry/internal/tables"

// LoadKey identifies a session's shards of one set or, without a set, all its scopes.
type LoadKey struct {
	Session *session
	Set     string
}

// Loads holds the planned change in the number of scopes that each session leads.
type Loads map[LoadKey]int

// Of returns how many scopes a session will lead.
func (l Loads) Of(s *session) uint64 { return uint64(len(s.Leads) + l[LoadKey{Session: s}]) }

// Add plans n more scopes like sc for a session. n may be negative.
func (l Loads) Add(s *session, sc *scope, n int) {
	if l[LoadKey{Session: s}] += n; sc.Set != "" {
		l[LoadKey{s, sc.Set}] += n
	}
}

// Forecast is the time and the planned moves under which candidates are compared.
type Forecast struct {
	g         *Elector
	WallNs    int64
	Loads     Loads
	zoneMoves map[tables.FamilyZone]int // how many more scopes the zones will lead
}

// NewForecast returns a forecast for wallNs that ignores pending handovers.
func (g *Elector) NewForecast(wallNs int64) Forecast { return Forecast{g: g, WallNs: wallNs} }

// SetLoad sets the load that a candidate will have with some more scopes like sc.
func (f *Forecast) SetLoad(c *Candidate, sc *scope, more int) {
	c.Load, c.Share = f.Loads.Of(c.Session)+uint64(more), 0
	if set := f.g.BalancedSet(sc); set != "" {
		c.Share = uint64(max(f.g.ShareOf(c.Session, sc).Led+f.Loads[LoadKey{c.Session, set}], 0, -more) + more)
	}
}

// refreshLoad updates a candidate that has gained scopes since it was ranked, and reports whether it has.
func (f *Forecast) refreshLoad(c *Candidate, sc *scope) bool {
	now := *c
	if f.SetLoad(&now, sc, 1); now.Load <= c.Load && now.Share <= c.Share {
		return false
	}
	c.Load, c.Share = max(c.Load, now.Load), max(c.Share, now.Share)
	return true
}

// betterOf returns the better of two candidates. best must have its zone score already, and c must not.
func (f *Forecast) betterOf(best, c Candidate, sc *scope) Candidate {
	if c = f.WithZoneScore(c, sc); c.Better(&best) {
		return c
	}
	return best
}

// bestOf returns the best candidate among the sessions of one member.
func (f *Forecast) bestOf(member string, sc *scope, except Exclusion) (best Candidate) {
	for _, id := range f.g.SessionsByMember[member] {
		if c, ok := f.g.CandidateFor(f.g.Sessions[id], sc); ok && !except(c.Session) {
			best = f.betterOf(best, c, sc)
		}
	}
	return best
}

// BestOf returns the best candidate among a member's sessions at the time of the current entry, if there is one.
func (g *Elector) BestOf(member string, sc *scope, except Exclusion) Candidate {
	f := Forecast{g: g, WallNs: g.Entry.GetWallNs()}
	return f.bestOf(member, sc, except)
}

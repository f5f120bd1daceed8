package registry

import "github.com/omnirelay/leadership/core/logpb"

// Prospect says how the election rule would treat a session that has not been opened.
type Prospect struct {
	// CordonedBy is [SessionStatus.CordonedBy].
	CordonedBy    string
	ScopeCordoned bool
	// Selected is false if the scope lacks the kind or a label that the candidacy names, or cannot be declared with them.
	Selected bool
	// Rank orders candidates by assignment, preferred member, zone and priority. The highest is elected. It is 0 if none of
	// these is set.
	Rank int64
}

// Prospect rates the session that o would open, with a candidacy for one scope. That scope need not be declared.
func (g *Registry) Prospect(o *logpb.OpenSession, st *logpb.Stand) Prospect {
	s := newSession(&logpb.Session{Id: g.state.NextSession, MemberId: o.MemberId, Process: o.Process, Labels: o.Labels})
	p := Prospect{CordonedBy: g.cordonedBy(s), Selected: len(g.undeclared(st)) > 0, Rank: int64(st.Priority)}
	p.ScopeCordoned = g.ScopeCordon(st.Selector.GetId()) != nil // also if it is not declared
	if sc := g.scopes[st.Selector.GetId()]; sc != nil {
		f := forecast{g: g}
		merit := f.rate(candidate{session: s, merit: meritOf(s, st.Priority, sc)}, sc).merit &^ meritStable
		p.Rank = int64(merit&meritWish) - int64(s.merit(0)&meritWish)
		p.Selected = hasAll(sc.Spec, traitsAsked(st.Selector))
	}
	return p
}

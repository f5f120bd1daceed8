package lease

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// maxResigning is the maximum number of unanswered resignations, of up to MaxResigns scopes each.
// Scopes given up meanwhile share the next requests, so that giving up thousands one after another
// takes few.
const maxResigning = 16

// resignation is a request to give up scopes. It is repeated until it is answered.
type resignation struct {
	id           string
	givenUp      []*logpb.Leadership
	rests, ready []string
	sendAt       core.Time
}

// Rest says that the application could not lead a scope now: what it did under an earlier grant has not
// returned, or has just failed. A grant for it is given up. The member is not elected for the scope, in
// this session or a later one, and acts under no grant for it, before Ready.
func (m *Member) Rest(scope string) {
	m.rests[scope], m.restsChanged = true, true
	delete(m.preparing, scope)
	if g, held := m.grants.get(scope); held {
		m.GiveUp(scope, g.Fence)
	}
}

// Prepares reports whether the application is to prepare for a scope, and has not said yet how that went.
func (m *Member) Prepares(scope string) bool { return m.preparing[scope] != 0 }

// Ready ends Rest, or says that the application has prepared for a scope.
func (m *Member) Ready(scope string) {
	if m.preparing[scope] != 0 {
		delete(m.preparing, scope)
		m.told[scope] = true // so that the registry hears of it
		m.restsChanged = true
	}
	if m.rests[scope] {
		delete(m.rests, scope)
		m.restsChanged = true
	}
}

// restChanges returns what the registry does not know yet of Rest and Ready, at most MaxResigns scopes
// of each.
func (m *Member) restChanges() (rests, ready []string) {
	if !m.restsChanged {
		return nil, nil
	}
	rests = slices.DeleteFunc(core.SortedKeys(m.rests), func(scope string) bool { return m.told[scope] })
	ready = slices.DeleteFunc(core.SortedKeys(m.told), func(scope string) bool { return m.rests[scope] })
	m.restsChanged = len(rests)+len(ready) > 0
	return rests[:min(len(rests), core.MaxResigns)], ready[:min(len(ready), core.MaxResigns)]
}

// GiveUp ends a grant, either on the member's own wish or to answer an Ask. The application must
// have stopped acting before the call; afterwards Holds returns false. The registry is informed
// even if no view has shown the grant yet.
func (m *Member) GiveUp(scope string, fence uint64) {
	g, seen := m.grants.get(scope)
	if seen && g.Fence <= fence {
		m.grants.remove(scope)
		m.lost(g.Token, core.ReasonResigned)
	}
	if m.givenUp[scope] >= fence {
		return
	}
	m.givenUp[scope] = fence
	m.unsentResigns = append(m.unsentResigns, &logpb.Leadership{Scope: scope, Fence: fence})
}

// sendResignations sends new resignations once all earlier ones are answered, and repeats those.
func (m *Member) sendResignations() {
	if len(m.resigning) == 0 {
		m.bundleResignations()
	}
	for _, r := range m.resigning {
		if m.now >= r.sendAt {
			r.sendAt = m.now.Add(m.retryAfter())
			m.command(r.id, &logpb.Command{Kind: &logpb.Command_Resign{
				Resign: &logpb.Resign{Session: uint64(m.session), GivenUp: r.givenUp, Rests: r.rests, Ready: r.ready},
			}})
		}
	}
}

// bundleResignations makes the next requests. One that changes for what the session rests is alone, since
// requests may overtake each other.
func (m *Member) bundleResignations() {
	rests, ready := m.restChanges()
	most := maxResigning
	if len(rests)+len(ready) > 0 {
		most = 1
	}
	for (len(m.unsentResigns) > 0 || len(rests)+len(ready) > 0) && len(m.resigning) < most {
		n := min(len(m.unsentResigns), core.MaxResigns)
		m.resignations++
		m.resigning = append(m.resigning, &resignation{
			id: m.requestID(fmt.Sprintf("resign-%d", m.resignations)), givenUp: m.unsentResigns[:n], rests: rests, ready: ready, sendAt: m.now,
		})
		rests, ready = nil, nil
		m.unsentResigns = m.unsentResigns[n:]
	}
}

// resignDue is when to call sendResignations next.
func (m *Member) resignDue() core.Time {
	if len(m.resigning) == 0 && (len(m.unsentResigns) > 0 || m.restsChanged) {
		return m.now
	}
	due := core.Never
	for _, r := range m.resigning {
		due = min(due, r.sendAt)
	}
	return due
}

// resigned processes the answer to a resignation: the session no longer leads these scopes. The
// answer raised m.cursor, so the member ignores older views that still show them.
func (m *Member) resigned(id string, code core.Code) {
	i := slices.IndexFunc(m.resigning, func(r *resignation) bool { return r.id == id })
	if i < 0 || code != core.CodeOK && code != core.CodeNotLeader {
		return // it will be sent again
	}
	for _, l := range m.resigning[i].givenUp {
		if m.givenUp[l.Scope] == l.Fence {
			delete(m.givenUp, l.Scope)
		}
	}
	for _, scope := range m.resigning[i].rests {
		m.told[scope] = true
	}
	for _, scope := range m.resigning[i].ready {
		delete(m.told, scope)
	}
	m.resigning = slices.Delete(m.resigning, i, i+1)
}

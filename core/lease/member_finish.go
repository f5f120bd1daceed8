package lease

import (
	"errors"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// maxResults keeps a request below requestRoom, also with the longest scope ids and errors.
const maxResults = requestRoom / (2*(core.MaxScopeID+entryBytes) + core.MaxRunError)

// result is the result of a run. Unlike a resignation it outlives the session, because the registry accepts it from a later one.
type result struct {
	*logpb.RunOutcome
	alone bool // a request with several results was refused, and that does not say for which
}

// finishing is a request with results that the registry has not answered yet.
type finishing struct {
	name     string
	outcomes []*logpb.RunOutcome
	lapsed   bool // all of their grants; see MarkLapsed
	sendAt   core.Time
}

// Finish is like [Member.GiveUp], and also reports the result of the run that began under the fence: failure
// is nil if the work is done. The registry records the result in the entry that releases the scope. Finish may be
// called after the grant was lost. A [ChangeFinished] follows when the registry has answered.
func (m *Member) Finish(scope string, fence uint64, failure error) {
	m.GiveUp(scope, fence)
	m.unsentResigns = slices.DeleteFunc(m.unsentResigns, func(l *logpb.Leadership) bool { return l.Scope == scope && l.Fence == fence })
	o := &logpb.RunOutcome{Scope: scope, Fence: fence, Succeeded: failure == nil}
	if failure != nil {
		o.Error = core.RunError(failure.Error())
	}
	m.results = append(m.results, &result{RunOutcome: o})
}

// errUnstarted is the failure of a run that was given back.
var errUnstarted = errors.New("the work was not started")

// GiveBack is like [Member.Finish] for a run that may have begun, but whose work the application has not started and never will.
// The run does not count as an attempt.
func (m *Member) GiveBack(scope string, fence uint64) {
	m.Finish(scope, fence, errUnstarted)
	m.results[len(m.results)-1].Unstarted = true
}

// Reporting reports whether the registry has yet to answer a result for a scope, or for any if scope is empty.
func (m *Member) Reporting(scope string) bool {
	matches := func(o *logpb.RunOutcome) bool { return scope == "" || o.Scope == scope }
	return slices.ContainsFunc(m.results, func(r *result) bool { return matches(r.RunOutcome) }) ||
		slices.ContainsFunc(m.finishing, func(f *finishing) bool { return slices.ContainsFunc(f.outcomes, matches) })
}

// bundleResults makes the next request, and reports whether there is one.
func (m *Member) bundleResults() bool {
	if len(m.results) == 0 || m.freeRequests() <= 0 {
		return false
	}
	f, waiting, full := &finishing{sendAt: m.now}, m.unsentWithdrawals(), false
	m.results = slices.DeleteFunc(m.results, func(r *result) bool {
		if full || waiting[r.Scope] || len(f.outcomes) > 0 && (r.alone || m.lapsed[r.Fence] != f.lapsed) {
			return false
		}
		f.outcomes, f.lapsed = append(f.outcomes, r.RunOutcome), m.lapsed[r.Fence]
		full = r.alone || len(f.outcomes) == maxResults
		return true
	})
	if len(f.outcomes) == 0 {
		return false
	}
	m.finishes++
	f.name = fmt.Sprintf("finish-%d", m.finishes)
	m.finishing = append(m.finishing, f)
	return true
}

func (m *Member) sendFinishes() {
	for more := true; more; {
		more = m.bundleResults()
	}
	for _, f := range m.finishing {
		if m.now < f.sendAt {
			continue
		}
		f.sendAt = m.now.Add(m.retryAfter())
		resign := &logpb.Resign{Session: uint64(m.session), Finished: f.outcomes, Lapsed: f.lapsed}
		for _, o := range f.outcomes {
			resign.GivenUp = append(resign.GivenUp, &logpb.Leadership{Scope: o.Scope, Fence: o.Fence})
		}
		m.command(m.requestID(f.name), &logpb.Command{Kind: &logpb.Command_Resign{Resign: resign}})
	}
}

// finishDue is when to call sendFinishes next. waiting is the result of [Member.unsentWithdrawals].
func (m *Member) finishDue(waiting map[string]bool) core.Time {
	if slices.ContainsFunc(m.results, func(r *result) bool { return !waiting[r.Scope] }) && m.freeRequests() > 0 {
		return m.now
	}
	due := core.Never
	for _, f := range m.finishing {
		due = min(due, f.sendAt)
	}
	return due
}

// handleFinishReply processes the answer to a request with results.
func (m *Member) handleFinishReply(name string, answer *core.Result) {
	i, code := slices.IndexFunc(m.finishing, func(f *finishing) bool { return f.name == name }), core.Code(answer.Code)
	if i < 0 || code != core.CodeOK && code != core.CodeNotLeader {
		return // it will be sent again
	}
	outcomes := m.finishing[i].outcomes
	m.finishing = slices.Delete(m.finishing, i, i+1)
	for _, o := range outcomes {
		if code != core.CodeOK && len(outcomes) > 1 { // the registry confirms a result that it has recorded before
			m.results = append(m.results, &result{RunOutcome: o, alone: true})
			continue
		}
		delete(m.lapsed, o.Fence)
		delete(m.failed, o.Fence)
		m.givenUp.remove(o.Scope, o.Fence)
		m.reportChange(MemberChange{Kind: ChangeFinished, Token: core.Token{Scope: o.Scope, Fence: o.Fence}, Reason: answer.Message})
	}
}

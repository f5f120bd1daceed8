package lease

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// finishing is the result of a run that the registry has not answered yet. Unlike a resignation it outlives
// the session, because the registry accepts it from a later one.
type finishing struct {
	outcome *logpb.RunOutcome
	sendAt  core.Time
}

// Finish is like [Member.GiveUp], and also reports the result of the run that began under the fence: failure
// is nil if the work is done. The registry records the result in the entry that releases the scope. Finish may be
// called after the grant was lost. A [ChangeFinished] follows when the registry has answered.
func (m *Member) Finish(scope string, fence uint64, failure error) {
	m.GiveUp(scope, fence)
	m.unsentResigns = slices.DeleteFunc(m.unsentResigns, func(l *logpb.Leadership) bool { return l.Fence == fence })
	o := &logpb.RunOutcome{Scope: scope, Fence: fence, Succeeded: failure == nil}
	if failure != nil {
		o.Error = core.RunError(failure.Error())
	}
	m.finishing = append(m.finishing, &finishing{outcome: o, sendAt: m.now})
	if m.withdrawalQueued(scope) {
		m.postponeStands()
	}
}

// withdrawalQueued reports whether the withdrawal from a scope waits behind another wish. The result of its run must wait
// too, or the registry would elect the member again and again.
func (m *Member) withdrawalQueued(scope string) bool {
	i := slices.IndexFunc(m.stands, func(s *standing) bool { return s.withdraw && !s.done && s.selector.GetId() == scope })
	return i >= 0 && m.stands[i] != m.nextWish()
}

// postponeStands moves the stands that have not been sent behind all withdrawals, so that a result is recorded soon.
func (m *Member) postponeStands() {
	sent := m.nextWish()
	unsent := slices.DeleteFunc(slices.Clone(m.stands), func(s *standing) bool { return s.done || s.withdraw || s == sent })
	slices.SortFunc(unsent, func(a, b *standing) int { return cmp.Compare(a.number, b.number) })
	for _, s := range unsent {
		m.wish(s)
	}
}

func (f *finishing) name() string { return fmt.Sprintf("finish-%d", f.outcome.Fence) }

func (m *Member) sendFinishes() {
	for _, f := range m.finishing {
		if m.now >= f.sendAt && !m.withdrawalQueued(f.outcome.Scope) {
			f.sendAt = m.now.Add(m.retryAfter())
			m.command(m.requestID(f.name()), &logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{
				Session: uint64(m.session), GivenUp: []*logpb.Leadership{{Scope: f.outcome.Scope, Fence: f.outcome.Fence}}, Finished: []*logpb.RunOutcome{f.outcome},
			}}})
		}
	}
}

// finishDue is when to call sendFinishes next.
func (m *Member) finishDue() core.Time {
	due := core.Never
	for _, f := range m.finishing {
		if !m.withdrawalQueued(f.outcome.Scope) {
			due = min(due, f.sendAt)
		}
	}
	return due
}

// finished processes the answer to a result.
func (m *Member) finished(name string, result *core.Result) {
	i := slices.IndexFunc(m.finishing, func(f *finishing) bool { return f.name() == name })
	if code := core.Code(result.Code); i < 0 || code != core.CodeOK && code != core.CodeNotLeader {
		return // it will be sent again
	}
	o := m.finishing[i].outcome
	m.finishing = slices.Delete(m.finishing, i, i+1)
	if m.givenUp[o.Scope] == o.Fence {
		delete(m.givenUp, o.Scope)
	}
	m.changed(MemberChange{Kind: ChangeFinished, Token: core.Token{Scope: o.Scope, Fence: o.Fence}, Reason: result.Message})
}

package client

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// This file decides which runs end when the registry refuses a command.

// expect notes which runs end if a command is refused. mu is held.
func (rn *runner) expect(command *logpb.Command) {
	switch stand := command.GetStand(); {
	case stand != nil:
		if r := rn.runFor(stand.GetSelector()); r != nil {
			rn.asked[command.GetRequestId()] = r
		}
	case len(command.GetOpenSession().GetStands()) > 0:
		// No run ends: the member finds the cause by sending the opening and each stand separately.
	case command.GetResign() != nil && core.SessionID(command.GetResign().GetSession()) != rn.own.member.Session():
		// No run depends on a session that was lost.
	default:
		rn.asked[command.GetRequestId()] = nil
	}
}

// replied ends the runs that a final refusal concerns. It reports whether the member must wait for room for a session. mu is held.
func (rn *runner) replied(requestID string, answer *core.Error) (atLimit bool) {
	if answer.Code == core.CodeTooOld && rn.asked[requestID] == nil {
		delete(rn.asked, requestID) // the stand of a run may be repeated under this id
	}
	if answer.Code == core.CodeUnsupported || answer.Code == core.CodeTooOld {
		return false // the member says it again
	}
	only, awaited := rn.asked[requestID]
	delete(rn.asked, requestID)
	switch {
	case answer.Code == core.CodeLimit && only == nil && rn.own.member.Session() == 0:
		if awaited { // otherwise one of the opening's stands may be the cause
			rn.failAtLimit(answer)
		}
		return true
	case !awaited || !final(answer) || answer.Code == core.CodeLimit && only == nil: // a command that was repeated, or went to two nodes, is answered twice
	case only != nil && only.taken && answer.Code == core.CodeLimit: // it can do without a candidacy
	case only != nil:
		only.fail(answer)
	default:
		rn.failAll(answer)
	}
	return false
}

// failAtLimit ends the locks and jobs that must not wait for room for a session. mu is held.
func (rn *runner) failAtLimit(err error) {
	for _, r := range rn.runs {
		if r.job != nil && r.job.failsAtLimit() {
			r.fail(err)
		}
	}
}

// failAll ends every run under the client's own session. mu is held.
func (rn *runner) failAll(err error) {
	for _, r := range rn.runs {
		if r.holder == rn.own {
			r.fail(err)
		}
	}
}

// standBehindTakes adds a candidacy to each run that was taken and is not stopping, because a node tells a member of a removed
// grant by refusing its candidacy. mu is held.
func (rn *runner) standBehindTakes() {
	for _, r := range rn.runs {
		if !r.taken || r.holder != rn.own || r.ctx.Err() != nil {
			continue
		}
		if w := r.wanted[0]; rn.runFor(w.sel) == nil && r.stand(w.sel, Scope{Priority: w.Priority, AsLock: w.AsLock}) == nil {
			r.selectors = append(r.selectors, w.sel)
		}
	}
}

package direct

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// This file tells the other copies that a resource still refuses a member. One hint names one such session, so the cost does
// not grow with their number. The hint changes with that session's renewals, and needs no call of its own.

const (
	refusalHint   = "refused"
	refusalFormat = "%d %d %s" // the session, and the fence and scope that a resource requires
)

// SetRequired notes the fence that a resource requires of one of this copy's sessions. The zero claim ends the refusal.
func (l *Log) SetRequired(id core.SessionID, required core.Claim) {
	if o := l.keeper.own[id]; o != nil {
		o.required = required
	}
}

// Refusal returns a live session that a resource refuses, as of the latest fetch.
func (l *Log) Refusal() (id core.SessionID, required core.Claim, found bool) {
	if l.latest == nil {
		return 0, core.Claim{}, false
	}
	id, required, found = parseRefusal(l.hint(refusalHint))
	return id, required, found && l.keeper.watched[id] != nil
}

func parseRefusal(value string) (id core.SessionID, required core.Claim, ok bool) {
	if value == "" {
		return 0, core.Claim{}, false
	}
	_, err := fmt.Sscanf(value, refusalFormat, &id, &required.Fence, &required.Scope)
	return id, required, err == nil
}

// updateRefusal corrects the hint if it names one of the renewed sessions, or names none while one of them is refused.
func (l *Log) updateRefusal(r *store.Renew) {
	named, shown, found := l.Refusal()
	i := slices.IndexFunc(r.Renewals, func(n store.Renewal) bool {
		required := l.keeper.own[n.Session].required
		return found && n.Session == named && required != shown || !found && required.Fence != 0
	})
	if i < 0 {
		return
	}
	id := r.Renewals[i].Session
	if required := l.keeper.own[id].required; required.Fence != 0 {
		r.Hints = append(r.Hints, store.Cell{Name: refusalHint, Value: fmt.Appendf(nil, refusalFormat, id, required.Fence, required.Scope)})
	} else {
		r.DropHints = append(r.DropHints, refusalHint)
	}
}

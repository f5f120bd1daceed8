package replica

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// The log records a rollback once for each member, so it cannot say whether resources still refuse that member. Keepalives do:
// a member names a required fence only while it is refused.

// maxRefusals bounds [Status.Refusals].
const maxRefusals = 20

// Refusal says that a resource refuses a live session, and requires a fence that the log has not given.
type Refusal struct {
	Session  core.SessionID
	MemberID string
	Required core.Claim // the highest of the session's scopes
}

// refusalIn returns the fence in a keepalive that a resource requires and no election can give.
func (r *Replica) refusalIn(k *core.Keepalive) (required core.Claim, found bool) {
	for _, c := range k.Seen {
		if r.isOutOfReach(c) && !slices.Contains(k.Led, c) {
			return c, true
		}
	}
	return core.Claim{}, false
}

// trackRefusal updates the registrar's list with the latest keepalive of a live session.
func (r *Replica) trackRefusal(s *registry.SessionStatus, k *core.Keepalive) {
	required, refused := r.refusalIn(k)
	own := func(o Refusal) bool { return o.Session == s.ID }
	if !refused && !slices.ContainsFunc(r.splitBrain.refusals, own) {
		return
	}
	all, latest := r.refusals(), Refusal{s.ID, s.MemberID, required}
	switch i := slices.IndexFunc(all, own); {
	case !refused:
		all = slices.DeleteFunc(all, own)
	case i >= 0:
		all[i] = latest
	case len(all) < maxRefusals:
		all = append(all, latest)
	}
	r.splitBrain.refusals = all
}

// refusals returns a copy of the list, without the sessions that have ended.
func (r *Replica) refusals() (live []Refusal) {
	if r.direct != nil {
		return r.directRefusals()
	}
	for _, o := range r.splitBrain.refusals {
		if _, found := r.env.Registry.Session(o.Session); found && r.env.TermOpen {
			live = append(live, o)
		}
	}
	return live
}

// In direct mode, no registrar sees the keepalives, so each copy judges those of its own members. The copy may be behind until
// the store has confirmed a keepalive. It reports no fence that the member has led under, because it recovers from lost writes
// by itself.

// directRefusals returns the one refusal that the store names.
func (r *Replica) directRefusals() []Refusal {
	if id, required, found := r.direct.Refusal(); found && r.isOutOfReach(required) {
		if s, live := r.env.Registry.Session(id); live {
			return []Refusal{{id, s.MemberID, required}}
		}
	}
	return nil
}

// holdRefusal keeps a keepalive with a refusal until it is acknowledged.
func (r *Replica) holdRefusal(k *core.Keepalive) {
	if _, refused := r.refusalIn(k); !refused {
		r.direct.SetRequired(k.Session, core.Claim{})
	} else if at := r.attached.bySession[k.Session]; at != nil && at.refusal == nil {
		at.refusal = &core.Keepalive{Number: k.Number, Seen: k.Seen}
	}
}

// judgeHeldRefusal judges the keepalive of holdRefusal once a has confirmed it.
func (r *Replica) judgeHeldRefusal(a *core.Ack) {
	at := r.attached.bySession[a.Session]
	if at == nil || at.refusal == nil || at.refusal.Number > a.Number {
		return
	}
	if s, live := r.env.Registry.Session(a.Session); live {
		r.reportSetBack(s.MemberID, at.refusal)
		required, _ := r.refusalIn(at.refusal)
		r.direct.SetRequired(a.Session, required)
	}
	at.refusal = nil
}

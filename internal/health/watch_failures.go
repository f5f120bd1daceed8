package health

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/summary"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// failures has the scopes whose leaders have failed recently. The registry cannot tell, because an open or a long leadership
// erases its count of attempts.
type failures map[string]failure

type failure struct {
	last     time.Time     // when the latest leader failed; zero if it left in order
	repeated time.Time     // when a leader last failed after another; zero if none has
	lease    time.Duration // of the leader that was elected since
}

func (all *failures) follow(r *core.Record) {
	f, known := (*all)[r.Scope]
	switch kind := core.EventKind(r.Kind); {
	case kind == core.EventScopeRetired:
		delete(*all, r.Scope)
		return
	case kind == core.EventElected:
		f.lease = time.Duration(r.LeaseNs)
	case !kind.EndsLeadership():
		return
	case !failed(r):
		f.last = time.Time{}
	case known && time.Duration(r.IssuedWallNs-r.WallNs+r.SilentNs) > f.lease/2:
		return // a standby that died together with the leader was elected before it expired, and has attempted nothing
	default:
		if time.Since(f.last) <= recently {
			f.repeated = time.Now()
		}
		f.last, known = time.Now(), true
	}
	if *all == nil {
		*all = failures{}
	}
	if known {
		(*all)[r.Scope] = f
	}
}

// failed reports whether a record ends the leadership of a service that has died or failed. A job has its result instead.
func failed(r *core.Record) bool {
	d := core.DetailsOf(r)
	return d.WorkFailed || core.EventKind(r.Kind) == core.EventExpired && r.Reason != core.ReasonMoved && d.Run == core.RunDetails{}
}

// repeated forgets the old failures, and returns the scopes whose leaders have recently failed twice in a row.
func (all failures) repeated() map[string]bool {
	scopes := map[string]bool{}
	for scope, f := range all {
		if time.Since(f.repeated) <= recently {
			scopes[scope] = true
		} else if time.Since(f.last) > recently {
			delete(all, scope)
		}
	}
	return scopes
}

// countFailing counts a scope whose leaders have failed in a row, unless an operator has cordoned it or nobody wants it. A lock's
// callers get their own errors. The electors of a Kubernetes Lease often let it expire when they stop in order.
func (l *Look) countFailing(e *registry.CensusEntry) {
	if e.Idle || e.Scope.Lock || e.Scope.Lease != nil {
		return
	}
	id := e.Scope.Spec.Id
	subject := subjectOf(id)
	if f := l.failing[subject]; f != nil {
		f.Count, f.Example = f.Count+1, min(f.Example, id)
		return
	}
	l.failing[subject] = LeadersFailing.finding(subject, "", "")
	l.failing[subject].Example = id
}

func (l *Look) failingFindings(limit int) []*controlpb.Finding {
	var sets, scopes []*controlpb.Finding
	for _, subject := range slices.Sorted(maps.Keys(l.failing)) {
		if f := l.failing[subject]; f.Example != subject && len(sets) < summary.MaxSets {
			sets = append(sets, f)
		} else {
			scopes = append(scopes, f)
		}
	}
	return append(sets, worstOf(scopes, limit)...)
}

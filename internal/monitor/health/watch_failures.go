package health

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// failures has the scopes whose leaders have failed recently. The registry cannot tell, because an open or a long leadership
// erases its count of attempts.
type failures map[string]failure

type failure struct {
	last     time.Time     // when the latest leader failed; zero if it left in order
	repeated time.Time     // when a leader last failed after another; zero if none has
	lease    time.Duration // of the leader that was elected since
	elected  time.Time     // when it was elected
	crashes  crashes
}

// crashes counts the leaders in a row that have failed soon after their elections.
type crashes struct {
	attempts uint32
	began    time.Time // when the first one failed
	lastWall int64     // the stored time of the latest failure, early or not; a vacancy with another time has ended the row
	term     uint64    // of that leader
}

func (c crashes) after(r *core.Record, lived time.Duration) crashes {
	if lived >= registry.SteadyAfter {
		return crashes{lastWall: r.WallNs, term: r.Term}
	}
	return crashes{c.attempts + 1, cmp.Or(c.began, time.Now()), r.WallNs, r.Term}
}

func (all *failures) follow(r *core.Record) {
	f, known := (*all)[r.Scope]
	lived := time.Since(f.elected) - time.Duration(r.SilentNs)
	switch kind := core.EventKind(r.Kind); {
	case kind == core.EventScopeRetired:
		delete(*all, r.Scope)
		return
	case kind == core.EventElected:
		if f.lease, f.elected = time.Duration(r.LeaseNs), time.Now(); r.Term != f.crashes.term+1 { // records were skipped
			f.crashes = crashes{}
		}
	case kind == core.EventScopeUncordoned:
		f.crashes = crashes{}
	case !kind.EndsLeadership():
		return
	case !failed(r):
		f.last, f.crashes = time.Time{}, crashes{}
	case known && -max(lived, time.Duration(r.WallNs-r.SilentNs-r.IssuedWallNs)) > f.lease/2: // records can be late, and clocks wrong
		// A standby that died together with the leader was elected before it expired, and has attempted nothing.
		f.crashes.lastWall, f.crashes.term = r.WallNs, r.Term
	default:
		if time.Since(f.last) <= recently {
			f.repeated = time.Now()
		}
		f.last, f.crashes, known = time.Now(), f.crashes.after(r, lived), true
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

// forgetCrashes is for a node that has caught up. It has applied elections and deaths at once, so every leader seemed brief.
func (all failures) forgetCrashes() {
	for scope, f := range all {
		f.crashes = crashes{}
		all[scope] = f
	}
}

// crashing returns the scopes whose latest leader has failed.
func (all failures) crashing() map[string]crashes {
	scopes := map[string]crashes{}
	for scope, f := range all {
		if f.crashes != (crashes{}) {
			scopes[scope] = f.crashes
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

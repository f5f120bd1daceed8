package health

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// longOutage is how long a scope may be unserved in a deployment. After that, an outage is critical unless it is only a load.
	longOutage = time.Minute
	// slowLoad is when a load raises a warning.
	slowLoad = 70 * time.Second
	// longBlackout is how long a set that is not new may have no open shard, even if its loads have not failed.
	longBlackout = 5 * time.Minute
	// longFailing is how long a set may have some failing shard at every look, even if none of them fails for long. The first
	// look can come that much after the first failure.
	longFailing = 2*time.Minute - lookEvery
)

// memory is what one look at a ready registry leaves for the next. Its maps do not change once the watch keeps it.
// The zero value is a look in the distant past.
type memory struct {
	at       time.Time
	revision uint64
	// stamps translates the wall times at which outages began, as their writers stored them, to this process's clock.
	stamps map[int64]time.Time
	// down has the beginnings of the outages whose stored times can restart without any service: a member need not report
	// that its work has failed.
	down       map[string]time.Time
	failing    map[topic]time.Time // since when every look has seen a failing shard in a set
	severities map[topic]Severity  // of all outages
	loops      map[string]crashLoop
	waits      bool // for a leader to become steady
}

// recall returns what the watch knows about a stored wall time, and keeps that for the next look.
func (l *Look) recall(wallNs int64) (t time.Time, known bool) {
	if t, known = l.before.stamps[wallNs]; known {
		l.next.stamps[wallNs] = t
	}
	return t, known
}

// sinceLastLook returns the time of an event that the previous look did not see, and that has an age by the wall clocks.
func (l *Look) sinceLastLook(age time.Duration) time.Time {
	return l.next.at.Add(-min(age, l.next.at.Sub(l.before.at)))
}

// sinceWall returns the stored beginning of a scope's latest outage.
func sinceWall(p *logpb.Scope) int64 { return cmp.Or(p.UnservedSinceNs, p.VacantSinceNs) }

// beginningOf returns when an outage began, on this process's clock. If the previous look did not see the outage, the scope's
// latest vacancy began between that look and this one, whatever the wall clocks say. A crash can continue an earlier outage.
func (l *Look) beginningOf(p *logpb.Scope) time.Time {
	since := sinceWall(p)
	t, known := l.recall(since)
	if !known {
		vacant := max(since, p.VacantSinceNs)
		age := time.Duration(l.next.at.UnixNano() - vacant)
		if age < 0 { // the writer's clock is ahead, which must not delay a page
			age = lookEvery
		}
		t = l.sinceLastLook(age).Add(-time.Duration(vacant - since))
		l.next.stamps[since] = t
	}
	return t
}

// outageTally counts the shards of a set, or one other scope.
type outageTally struct {
	served, unserved int
	state            summary.State // the worst
	oldest, youngest time.Duration
	harmed           time.Duration // the oldest outage that is not only a load
	failing          time.Duration // for how long some shard has been failing
	isNew            bool          // a shard has never been open
}

func (l *Look) countOutage(e *registry.CensusEntry) {
	if !e.Unserved && !l.next.loops[e.Scope.Spec.Id].steady { // a crash can still continue its last outage
		l.recall(sinceWall(e.Scope))
	}
	key := topic{ShardsNotServed, summary.SetOf(e.Scope.Spec.Id)}
	if key.subject == "" {
		if key = (topic{ScopeNotServed, e.Scope.Spec.Id}); !e.Unserved {
			return
		}
	}
	t := l.outages[key]
	if t == nil {
		t = &outageTally{}
		l.outages[key] = t
	}
	if e.Unserved {
		t.add(e, l.ageOf(e, key.code))
	} else if e.Leader != nil {
		t.served++
	}
}

func (l *Look) ageOf(e *registry.CensusEntry, code Code) time.Duration {
	id, began, state := e.Scope.Spec.Id, l.beginningOf(e.Scope), summary.StateOf(e)
	if loop := l.next.loops[id]; !loop.began.IsZero() {
		began = loop.began
	}
	if state == summary.Failing || state == summary.Vacant && code == ScopeNotServed {
		if was, down := l.before.down[id]; down && was.Before(began) {
			began = was
		}
		l.next.down[id] = began
	}
	return l.next.at.Sub(began)
}

func (t *outageTally) add(e *registry.CensusEntry, age time.Duration) {
	state := summary.StateOf(e)
	if t.unserved++; t.unserved == 1 || age < t.youngest {
		t.youngest = age
	}
	if state != summary.Loading {
		t.harmed = max(t.harmed, age)
	}
	t.state, t.oldest = max(t.state, state), max(t.oldest, age)
	t.isNew = t.isNew || e.Scope.Term == 0 || e.Scope.Term == 1 && e.Leader != nil
}

// severity rates an outage. One that was critical stays so while the next worker loads, so that it does not page again if that
// load fails.
func (t *outageTally) severity(code Code, was Severity) Severity {
	blackout := code == ShardsNotServed && t.served == 0 && !t.isNew && t.youngest > longBlackout
	switch {
	case t.harmed > longOutage, was == Critical && t.oldest > longOutage, t.failing > longFailing, blackout:
		return Critical
	case t.oldest > slowLoad:
		return Warning
	}
	return Info
}

// rate rates the outages, and leaves the look to the watch.
func (l *Look) rate() {
	l.next.severities, l.next.failing = map[topic]Severity{}, map[topic]time.Time{}
	for key, t := range l.outages {
		if key.code == ShardsNotServed && t.state == summary.Failing {
			l.next.failing[key] = cmp.Or(l.before.failing[key], l.next.at)
			t.failing = l.next.at.Sub(l.next.failing[key])
		}
		if t.unserved > 0 {
			l.next.severities[key] = t.severity(key.code, l.before.severities[key])
		}
	}
	l.watch.keep(l.next)
}

func (l *Look) outageFindings(limit int) []*controlpb.Finding {
	l.rate()
	byCode := map[Code][]*controlpb.Finding{}
	for key, severity := range l.next.severities {
		t := l.outages[key]
		byCode[key.code] = append(byCode[key.code], &controlpb.Finding{
			Code: string(key.code), Severity: string(severity), Subject: key.subject,
			Count: uint32(t.unserved), Age: durationpb.New(t.oldest), State: t.state.String(),
		})
	}
	return slices.Concat(worstOf(byCode[ShardsNotServed], summary.MaxSets), worstOf(byCode[ScopeNotServed], limit))
}

package health

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// longStop is how long the leader of a service may take to stop before that counts as an outage. Its successor waits meanwhile.
const longStop = 5 * time.Minute

// countStopping notes a service whose leader has been stopping for too long.
func (l *Look) countStopping(e *registry.CensusEntry) {
	if !e.Stopping {
		return
	}
	since := e.Scope.Ask.SinceNs
	asked, known := l.recall(since)
	if !known {
		asked = l.sinceLastLook(max(0, time.Duration(l.next.at.UnixNano()-since)))
		l.next.stamps[since] = asked
	}
	if l.next.at.Sub(asked) <= longStop {
		return
	}
	id, leader := e.Scope.Spec.Id, Name(e.Leader.MemberId, core.ProcessName(e.Leader.Process, core.SessionID(e.Leader.Id)))
	if f := l.stopping[leader]; f != nil {
		f.Count, f.Example = f.Count+1, min(f.Example, id)
		return
	}
	f := HandoverSlow.finding(leader, "", "")
	f.Severity, f.Example = string(Critical), id
	l.stopping[leader] = f
}

func (l *Look) stoppingFindings(limit int) []*controlpb.Finding {
	return worstOf(slices.Collect(maps.Values(l.stopping)), limit)
}

package lease

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// reportDelay is how long a report waits for other shards to open, so that they share a request.
const reportDelay = 50 * time.Millisecond

// reports holds the opened shards that the registry has not confirmed. One request is unanswered at a time.
type reports struct {
	unsent, sent []*logpb.Leadership
	number       uint64 // of the latest request
	sendAt       core.Time
}

// StandAndReport is like [Member.Stand], and promises a call of [Member.Opened] for each selected shard.
func (m *Member) StandAndReport(sel *logpb.Selector, priority int32) error {
	return m.campaign(sel, intent{priority: priority, reports: true})
}

// Opened says that the application serves a shard from now on. It does nothing unless the registry waits for that report.
func (m *Member) Opened(now core.Time, scope string, fence uint64) {
	g, held := m.grants.get(scope)
	if !held || g.Fence != fence || !g.Opening {
		return
	}
	g.Opening = false
	m.grants.put(g)
	r := &m.reports
	if r.due() == core.Never {
		r.sendAt = now.Add(reportDelay)
	}
	r.unsent = append(r.unsent, &logpb.Leadership{Scope: scope, Fence: fence})
}

// PacedRetry reports whether the member leads a shard that it has not opened, and need not back off if it gives that shard up.
func (m *Member) PacedRetry(scope string, fence uint64) bool {
	g, held := m.grants.get(scope)
	return held && g.Fence == fence && g.Opening && g.PacedRetry
}

func (r *reports) due() core.Time {
	if len(r.unsent)+len(r.sent) == 0 {
		return core.Never
	}
	return r.sendAt
}

func (m *Member) reportID() string { return m.requestID(fmt.Sprint("report-", m.reports.number)) }

// sendReports sends the next request, or repeats an unanswered one. It does not let a resignation overtake a waiting report,
// because giving up an unopened shard counts as a failure.
func (m *Member) sendReports() {
	r := &m.reports
	urgent := len(r.sent) == 0 && len(r.unsent) > 0 && len(m.unsentResigns) > 0
	if m.now < r.due() && !urgent {
		return
	}
	if len(r.sent) == 0 {
		r.number++
		for left := room(requestRoom); len(r.unsent) > 0 && len(r.sent) < core.MaxResigns && left.take(r.unsent[0].Scope, 1); {
			r.sent, r.unsent = append(r.sent, r.unsent[0]), r.unsent[1:]
		}
	}
	r.sendAt = m.now.Add(m.retryAfter())
	m.command(m.reportID(), &logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(m.session), Opened: r.sent}}})
}

func (m *Member) handleReportReply(id string, code core.Code) {
	if r := &m.reports; id == m.reportID() && code == core.CodeOK {
		r.sent, r.sendAt = nil, m.now.Add(reportDelay)
	}
}

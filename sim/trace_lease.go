package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// A trace shows clock rates and the ends of leases, because no message or event reveals either. Like the timeline, it
// reads them in events of its own, which change nothing in the run.

// leasePoll is how often a trace checks whether a member has processed an acknowledgement.
const leasePoll = 250 * time.Microsecond

// tracedLease is the latest lease of a member that the trace has shown.
type tracedLease struct {
	process string
	until   core.Time // by the member's clock
}

// describeRate says how a clock runs just before an instant of true time.
func describeRate(c *kernel.Clock, at int64) string {
	const span = int64(10 * time.Millisecond)
	from := max(at-span, 0)
	percent := 100 * float64(int64(c.At(from+span)-c.At(from))-span) / float64(span)
	if percent < 0 {
		return fmt.Sprintf("%.3f%% slow", -percent)
	}
	return fmt.Sprintf("%.3f%% fast", percent)
}

// traceClocks traces the rate with which each clock starts. The fault that changes a rate traces that itself.
func (w *World) traceClocks() {
	for _, r := range w.replicas {
		w.trace.write(w.Now, "", fmt.Sprintf("the clock of %s runs %s", r.Name, describeRate(r.Clock, w.Now)))
	}
	for _, m := range w.members {
		w.trace.write(w.Now, "", fmt.Sprintf("the clock of %s runs %s", m.member, describeRate(m.Clock, w.Now)))
	}
}

// explainClocks returns the clock rates of all replicas and of the members of some sessions, and those sessions' last leases.
func (w *World) explainClocks(at int64, sessions []core.SessionID) string {
	var rates []string
	for _, r := range w.replicas {
		rates = append(rates, r.Name+" "+describeRate(r.Clock, at))
	}
	for _, m := range w.members {
		if slices.ContainsFunc(sessions, func(id core.SessionID) bool { return w.checks.owners[id] == m }) {
			rates = append(rates, m.member+" "+describeRate(m.Clock, at))
		}
	}
	text := "clocks at that moment: " + strings.Join(rates, ", ")
	for _, id := range slices.Compact(slices.Sorted(slices.Values(sessions))) {
		if end, known := w.trace.leaseEnds[id]; known {
			text += fmt.Sprintf("\nthe last lease of session %d lasts until %v", id, end)
		}
	}
	return text
}

// traceRenewal traces the lease that a member holds once it has processed an acknowledgement.
func (w *World) traceRenewal(m *member, id core.SessionID) {
	w.After(leasePoll, func() {
		switch {
		case m.core == nil:
			return
		case len(m.inbox) > 0:
			w.traceRenewal(m, id)
			return
		}
		now := m.now()
		l := tracedLease{m.processName(), m.core.Until(now)}
		if l.until == now || l == w.trace.leases[m] {
			return
		}
		end := time.Duration(m.Clock.When(l.until))
		w.trace.leases[m] = l
		if w.trace.leaseEnds != nil && w.Now <= w.trace.stopAt {
			w.trace.leaseEnds[id] = end
		}
		w.trace.addRenewal(w.Now, id, fmt.Sprintf("the lease of %s for session %d lasts until %v: %v more by its clock, which runs %s",
			l.process, id, end, l.until.Sub(now), describeRate(m.Clock, w.Now)))
		w.traceLeaseEnd(m, id, l)
	})
}

// traceLeaseEnd traces the instant at which a lease ends without a renewal, even if its member is paused then.
func (w *World) traceLeaseEnd(m *member, id core.SessionID, l tracedLease) {
	w.At(m.Clock.When(l.until), func() {
		switch now := m.now(); {
		case m.core == nil || m.processName() != l.process || w.trace.leases[m] != l:
		case now < l.until: // its clock has slowed down
			w.traceLeaseEnd(m, id, l)
		case m.core.Until(now) == now:
			w.trace.addRenewal(w.Now, id, fmt.Sprintf("the lease of %s for session %d ends", l.process, id))
		}
	})
}

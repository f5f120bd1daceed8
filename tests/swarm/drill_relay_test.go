//go:build setup

package swarm

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

// A nodeTrouble is a warning or worse that one node finds in its own status.
type nodeTrouble struct {
	node    string
	code    health.Code
	subject string
}

// judgeRelay checks that the nodes and the alerts tell the same.
func (d *drill) judgeRelay() {
	since := map[nodeTrouble]time.Duration{}
	for i, s := range d.sights {
		lasting := map[nodeTrouble]time.Duration{}
		for t := range s.known {
			from, known := since[t]
			if !known {
				from = s.at
			}
			if lasting[t] = from; s.at-from >= heardWithin && !slices.ContainsFunc(s.alerts, func(a alert) bool { return d.relays(a, t.code, t.subject) }) {
				d.fault(ruleRelayed, s, t.node, "it has reported %v since %.0f, but the alerts are %v", t, from.Seconds(), s.alerts)
			}
		}
		since = lasting
		for _, a := range s.alerts {
			// The scrape and status are two reads, so a brief trouble can show in only one of them.
			lasts := i > 0 && slices.ContainsFunc(d.sights[i-1].alerts, func(b alert) bool { return b.String() == a.String() })
			if lasts && a.isRelayed() && !d.hasTrouble(a, d.sights[:i+1]) {
				d.fault(ruleRelayed, s, a.String(), "status reports only %v", s.verdict.Troubles)
			}
		}
	}
}

// relays reports whether an alert stands for a trouble. Subjects beyond the limit on series share an alert.
func (d *drill) relays(a alert, code health.Code, subject string) bool {
	if d.has(withFewSeries) && a.about == "" {
		return a.code == code || a.code == health.JobProblems && slices.Contains([]health.Code{health.JobOverdue, health.JobFailed, health.JobHung}, code)
	}
	return a.code == code && a.about == subject
}

// isRelayed is false for the alerts that Prometheus decides.
func (a alert) isRelayed() bool { return a.code != "" && !a.among("ClusterDown NoRegistrar") }

// hasTrouble reports whether status has shown the trouble of an alert in the last of some sights. It also accepts the sight
// before, because the scrape and the status are two calls. An outage or a split brain counts until a node is ready again, and a caller's
// certificate for the alert's window.
func (d *drill) hasTrouble(a alert, sights []*sight) bool {
	now, grace := sights[len(sights)-1], 1
	for _, s := range slices.Backward(sights) {
		if slices.ContainsFunc(s.verdict.Series(), func(t health.Series) bool { return d.relays(a, t.Code, t.Subject) }) {
			return true
		}
		held := !s.ready && (a.code == health.ShardsNotServed || a.code == health.ScopeNotServed || a.code == health.SplitBrain) ||
			a.code == health.CallerCertificateExpires && now.at-s.at <= d.monitoring.endsAfter[a.name]
		if !held {
			if grace--; grace < 0 {
				break
			}
		}
	}
	return false
}

package swarm

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	ruleReported rule = "work that does not stop is a trouble that names evict, and no other work is"
	ruleCritical rule = "that trouble is critical for a service after five minutes, and never for a job or the lock of an undeclared scope"
)

const (
	// warnsAfter and criticalAfter count from the request for a handover.
	warnsAfter, criticalAfter = 10 * time.Second, 5 * time.Minute
	// reportLag covers the way of a request to its leader or to the registry, and of the status to its reader.
	reportLag = longestPoll + time.Second
)

// watchStatus judges the verdict of omnirelay status every few seconds.
func (w *world) watchStatus(c *client.Client) {
	for ; w.ctx.Err() == nil; pause(w.ctx, 5*time.Second) {
		ctx, cancel := context.WithTimeout(w.ctx, time.Second)
		status, err := controlpb.NewLeadershipMeshServiceClient(c).ReadStatus(ctx, &controlpb.ReadStatusRequest{})
		if cancel(); err != nil || status.GetStale() != "" {
			continue
		}
		verdict := health.Advisor{}.Judge([]health.View{{Name: status.GetNode(), Status: status}}, time.Now())
		w.with(func() { w.judgeSlowStops(verdict.Troubles, status.GetHandOvers()) })
	}
}

// judgeSlowStops compares a verdict, and the handovers that it rests on, with the functions that are stopping. mu is held.
func (h *history) judgeSlowStops(troubles []health.Trouble, handovers []*controlpb.Scope) {
	now := h.now()
	troubles = slices.DeleteFunc(slices.Clone(troubles), func(f health.Trouble) bool { return f.Code != health.HandoverSlow })
	if !h.calm(span{now - warnsAfter, now}) {
		return
	}
	for _, t := range h.stopping() {
		// A stop that began in the process reaches the registry only when it is overdue.
		asked := t.told + overdueAfter + reportLag
		if now < asked+warnsAfter || h.mayBeReplaced(t) {
			continue
		}
		i := slices.IndexFunc(troubles, t.isSubjectOf)
		switch {
		case i < 0 || !strings.Contains(troubles[i].Todo, "evict") || !slices.ContainsFunc(handovers, func(s *controlpb.Scope) bool { return s.GetId() == t.scope }):
			h.breach(ruleReported, t.scope, "%s was told %v ago (%v), and status has %v", t.by, now-t.told, context.Cause(t.ctx), troubles)
		case t.isService() && troubles[i].Severity != health.Critical && now > asked+criticalAfter && h.calm(span{now - criticalAfter, now}):
			h.breach(ruleCritical, t.scope, "%s was told %v ago, and status has only %v", t.by, now-t.told, troubles[i])
		}
	}
	for _, f := range troubles {
		switch {
		case !h.hasSlowStop(f, warnsAfter, func(*tenure) bool { return true }):
			h.breach(ruleReported, "", "no function of that process is slow to stop: %v", f)
		case f.Severity == health.Critical && !h.hasSlowStop(f, criticalAfter, (*tenure).mayPage):
			h.breach(ruleCritical, "", "no service of that process has been stopping for so long: %v", f)
		}
	}
}

// hasSlowStop reports whether a trouble's process has a matching function that has been stopping for a time. A fault can
// keep the request from it for a while. mu is held.
func (h *history) hasSlowStop(f health.Trouble, lasts time.Duration, matches func(*tenure) bool) bool {
	now := h.now()
	for _, tenures := range h.tenures {
		if slices.ContainsFunc(tenures, func(t *tenure) bool {
			return t.isSubjectOf(f) && matches(t) && t.to >= now-reportLag && (t.told <= now-lasts+reportLag || t.told <= now && h.mayLapse(t, span{now - lasts, t.told}))
		}) {
			return true
		}
	}
	return false
}

func (t *tenure) isService() bool { return !t.lock && !t.job }

// mayPage also accepts the lock of a declared scope, which the registry treats as a service.
func (t *tenure) mayPage() bool { return t.isService() || slices.Contains(declaredLocks, t.scope) }

func (t *tenure) isSubjectOf(f health.Trouble) bool {
	return slices.Contains(f.Subjects, health.Name(t.by.member, t.by.knownAs))
}

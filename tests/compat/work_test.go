//go:build compat

package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// century is a period that does not end while a fixture is in use.
const century = 100 * 365 * day

// work lists the jobs that a release ran.
type work struct {
	Done   []job `json:",omitempty"`
	Failed []job `json:",omitempty"`
}

// storeWork runs jobs with the SDK and the CLI of r, which leaves their scopes idle, and writes Leases. All names
// contain prefix.
func (c *cluster) storeWork(r *source, prefix string, w *work) {
	c.t.Helper()
	callers := r.callers(goSDK, meshRun)
	w.Done = append(w.Done, c.completeJobs(prefix, callers)...)
	for _, p := range callers {
		scope := fmt.Sprintf("%s/%s/", prefix, p)
		w.Done = append(w.Done,
			c.wantRun(p, job{Scope: scope + "named", Key: "v43"}, "succeed"),
			c.wantRun(p, job{Scope: scope + "centennial", Period: century}, "succeed"))
		w.Failed = append(w.Failed, c.wantRun(p, job{Scope: scope + "named", Key: "v44"}, "fail"))
	}
	c.createLease(prefix + "-with-a-name-that-is-too-long-for-a-scope-" + strings.Repeat("x", 30))
	held, _ := c.holdLease(c.createLease(prefix+"-released"), "elector-1")
	c.releaseLease(held, "elector-1")
}

// wantWorkContinues checks that today's clients skip the stored jobs that succeeded and run those that failed, and
// that the stored Leases can be taken.
func (c *cluster) wantWorkContinues(r *source, stored contents) {
	c.t.Helper()
	if !r.hasJobs() {
		return
	}
	c.awaitProtocol(c.Nodes[0], protocolOf(c.t, today))
	current := slices.DeleteFunc(slices.Clone(stored.Done), func(j job) bool { return j.ended(time.Now()) })
	for _, j := range stored.Done {
		// Only the Python member's clock can be turned back to a period that has ended.
		if j.Period > 0 && j.Period < century && strings.Contains(j.Scope, string(meshRun)) {
			then := caller{source: r, language: python, env: []string{fmt.Sprint("COMPAT_NOW=", j.Asked.Unix())}}
			if c.runJob(then, j, "succeed") {
				c.t.Errorf("the period of %+v ran again", j)
			}
		}
	}
	callers := today.callers(goSDK, meshRun)
	c.wantDone(current, callers)
	for i, j := range stored.Failed {
		c.wantRun(callers[i%len(callers)], j, "succeed")
	}
	for _, lease := range stored.Leases {
		if _, fence := c.holdLease(lease, "elector-2"); fence <= stored.LastFence {
			c.t.Errorf("a stored Lease was taken under fencing token %d, want one above %d", fence, stored.LastFence)
		}
	}
}

//go:build compat

package compat_test

import (
	"cmp"
	"fmt"
	"os/exec"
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

// storeWork runs jobs with the SDK and the CLI of the last release, which leaves their scopes idle, and writes Leases. All names
// contain prefix.
func (c *cluster) storeWork(prefix string, w *work) {
	c.t.Helper()
	callers := released.callers(goSDK, meshRun)
	w.Done = append(w.Done, c.completeJobs(prefix, callers)...)
	for _, p := range callers {
		scope := fmt.Sprintf("%s/%s/", prefix, p)
		w.Done = append(w.Done,
			c.wantRun(p, job{Scope: scope + "named", Key: "v43"}, "succeed"),
			c.wantRun(p, job{Scope: scope + "centennial", Period: century}, "succeed"))
		w.Failed = append(w.Failed, c.wantRun(p, job{Scope: scope + "named", Key: "v44"}, "fail"))
	}
	c.storeSchedules(prefix)
	c.wantCode(0, c.meshRun(released, prefix+"/watched", []string{"--once-per", "24h", "--overdue-after", "80h"}, "true"))
	c.omnirelay(released, "mesh", "scopes", "declare", prefix+"/parked")
	c.omnirelay(released, "mesh", "scopes", "cordon", prefix+"/parked", "--why", "corrupt index")
	if c.store != "" {
		return // Leases need nodes.
	}
	c.createLease(prefix + "-with-a-name-that-is-too-long-for-a-scope-" + strings.Repeat("x", 30))
	held, _ := c.holdLease(c.createLease(prefix+"-released"), "elector-1")
	c.releaseLease(held, "elector-1")
}

// wantWorkContinues checks that today's clients skip the stored jobs that succeeded and run those that failed, and
// that the stored Leases can be taken.
func (c *cluster) wantWorkContinues(r release, stored contents) {
	c.t.Helper()
	if !r.hasJobs() {
		return
	}
	c.wantJobsContinue(r, stored.work)
	for _, lease := range stored.Leases {
		if _, fence := c.holdLease(lease, "elector-2"); fence <= stored.LastFence {
			c.t.Errorf("a stored Lease was taken under fencing token %d, want one above %d", fence, stored.LastFence)
		}
	}
}

// wantJobsContinue is the part of [cluster.wantWorkContinues] that also applies to direct mode.
func (c *cluster) wantJobsContinue(r release, stored work) {
	c.t.Helper()
	callers := today.callers(goSDK, meshRun)
	c.wantDone(slices.DeleteFunc(slices.Clone(stored.Done), func(j job) bool { return j.ended(time.Now()) }), callers)
	for i, j := range stored.Failed {
		c.wantRun(callers[i%len(callers)], j, "succeed")
	}
	if r.hasPlacement() {
		for _, prefix := range []string{"early", "late"} {
			c.wantSchedulesContinue(today, prefix)
			c.wantPlacementContinues(today, prefix)
		}
	}
}

// The flags of jobs with a time zone, and with a limit of attempts.
var (
	zonedJob   = []string{"--once-per", "1200mo", "--time-zone", "Asia/Tokyo"}
	limitedJob = []string{"--once", "v1", "--attempts", "1"}
)

// storeSchedules stores a period of a time zone, a key without attempts left, and a key that an operator completed.
func (c *cluster) storeSchedules(prefix string) {
	c.t.Helper()
	c.wantCode(0, c.meshRun(released, prefix+"/zoned", zonedJob, "true"))
	c.wantCode(7, c.meshRun(released, prefix+"/limited", limitedJob, "sh", "-c", "exit 7"))
	c.omnirelay(released, "mesh", "jobs", "done", "--scope", prefix+"/limited", "by-hand")
}

func (c *cluster) wantSchedulesContinue(s *source, prefix string) {
	c.t.Helper()
	const noAttemptsLeft = 80
	c.wantCode(0, c.meshRun(s, prefix+"/zoned", zonedJob, "false"))
	c.wantCode(noAttemptsLeft, c.meshRun(s, prefix+"/limited", limitedJob, "true"))
	c.wantCode(0, c.meshRun(s, prefix+"/limited", []string{"--once", "by-hand"}, "false"))
}

// meshRun starts mesh run of s with further flags.
func (c *cluster) meshRun(s *source, scope string, flags []string, command ...string) *call {
	c.t.Helper()
	line := []string{"mesh", "run", "--scope", scope, "--ttl", cmp.Or(c.directTTL, longTTL).String()}
	cmd := exec.Command(s.program(c.t, "omnirelay"), slices.Concat(line, flags, []string{"--"}, command)...)
	cmd.Dir, cmd.Env = c.dir, c.environment()
	return c.startCall(cmd)
}

func (c *cluster) wantCode(want int, p *call) {
	c.t.Helper()
	if code := p.awaitExit(); code != want {
		c.t.Fatalf("the exit code is %d, want %d:\n%s", code, want, p.said())
	}
}

package direct

import (
	"context"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/internal/text/secret"
)

// Run is the run of a job that an operator may end.
type Run struct {
	Holder string
	Fence  uint64
	// Stopped names each run of the same session by its scope and key, including this one.
	Stopped []string
	// Silence is the time since the session was renewed, by the wall clocks. It is negative if it never was.
	Silence time.Duration

	session core.SessionID
	renewal uint64
}

// RunOf returns the run that holds a scope. It fails if a service would end with that run.
func (c *Copy) RunOf(scope string) (run Run, err error) {
	c.host.View(func(g *registry.Registry, _ replica.Status) {
		t, led := g.Token(scope)
		s, _ := g.Session(t.Session)
		run = Run{Holder: s.MemberID + "/" + s.Process, Fence: t.Fence, Silence: -1, session: s.ID}
		if r := c.store.renewal(s.ID); r.Number != 0 {
			run.renewal, run.Silence = r.Number, max(wallclock.Now(c.clock).Sub(time.Unix(0, r.WallNs)), 0)
		}
		for _, sc := range g.Scopes() {
			if sc.Led && sc.Leader.Session == s.ID {
				run.Stopped = append(run.Stopped, fmt.Sprintf("%s (key %q)", sc.Spec.Id, g.JobHistory(sc.Spec.Id).Running().GetKey()))
			}
		}
		switch {
		case !led:
			err = fmt.Errorf("no run of %q is in progress, so there is nothing to end", scope)
		case !g.OnlyRunsJobs(s.ID):
			err = fmt.Errorf("%s leads a scope that is not a job; if that process is dead, its lease ends by itself after %v", run.Holder, s.TTL)
		}
	})
	return run, err
}

// Renews reports whether the process of a run shows a sign of life within a time.
func (c *Copy) Renews(ctx context.Context, run Run, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for first := c.store.heartbeat(run.session); c.store.renewal(run.session).Number <= run.renewal && c.store.heartbeat(run.session) <= first; {
		if !backoff.Sleep(ctx, within/10) || c.host.ReadBarrier(ctx) != nil {
			return false
		}
	}
	return true
}

// End ends the session of a run without waiting for its lease. The caller vouches, as a witness does, that its process
// has exited. End returns the revision of the change.
func (c *Copy) End(ctx context.Context, run Run, requestID, why string) (uint64, error) {
	command := &logpb.Command{
		RequestId: fmt.Sprintf("end/%d/%s", run.session, requestID), Actor: actor(""), Why: secret.Field(why, core.MaxWhy),
		Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(run.session), Exited: true}},
	}
	c.host.View(func(g *registry.Registry, _ replica.Status) { command.Base = g.Revision() })
	result, err := c.host.Do(ctx, command)
	return result.GetRevision(), err
}

package direct

import (
	"context"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/base/secret"
)

// Run is the run of a job that an operator may end.
type Run struct {
	Holder string
	Fence  uint64
	Others int // further runs of the same session

	session core.SessionID
}

// RunOf returns the run that holds a scope. It fails if a service would end with that run.
func (c *Copy) RunOf(scope string) (run Run, err error) {
	c.host.View(func(g *registry.Registry, _ replica.Status) {
		t, led := g.Token(scope)
		s, _ := g.Session(t.Session)
		run = Run{Holder: s.MemberID + "/" + s.Process, Fence: t.Fence, Others: s.Led - 1, session: s.ID}
		switch {
		case !led:
			err = fmt.Errorf("no run of %q is in progress, so there is nothing to end", scope)
		case !g.OnlyRunsJobs(s.ID):
			err = fmt.Errorf("%s leads a scope that is not a job; if that process is dead, its lease ends by itself after %v", run.Holder, s.TTL)
		}
	})
	return run, err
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

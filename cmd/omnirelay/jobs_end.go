package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const endRisk = "If the process is still alive, it can overlap with the next run until its lease ends, and only a guard stops its writes"

var endVerb = verb{
	use: "end", short: "End the run of a dead host at once, in direct mode",
	long: `Ends a run without waiting for its lease, so that the job can run again. The run counts as interrupted, and so do
other runs of the same session. Name the run by its fencing token, which omnirelay jobs list -o wide shows. Without
--fence, the command only says which runs it would end, and whether their process is still renewing its lease.

Use it only if you know that the process is dead. One that is merely paused or cut off can overlap with the next run
until its lease ends, and only a guard stops its writes. To stop a live run, use omnirelay mesh leaders evict.`,
	example: "  omnirelay jobs end --scope backup/nightly --fence 1757812500000042 --why 'the instance was terminated'",
	roles:   operateRoles, flags: "scope!", run: (*asker).endRun,
	ownFlags: func(a *asker, cmd *cobra.Command) {
		cmd.Flags().Uint64Var(&a.fence, "fence", 0, "fencing token of the run, so that a later run is not ended by mistake")
	},
}

func (a *asker) endRun(ctx context.Context) error {
	if a.direct == nil {
		return errors.New("this command is for the long leases of direct mode; on a cluster, use " + a.hint("mesh", "leaders", "evict", "--scope", a.scope))
	}
	run, err := a.direct.RunOf(a.scope)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("the run of %s by %s", a.scope, run.Holder)
	effects := "The runs of its session end together: " + strings.Join(run.Stopped, ", ") + ". " + a.signsOfLife(ctx, run) + ". " + endRisk
	if a.fence != run.Fence {
		fence := fmt.Sprint(run.Fence)
		if a.fence != 0 {
			fence += fmt.Sprint(", not ", a.fence)
		}
		return fmt.Errorf("nothing was ended: %s has fence %s. %s. To end it anyway, repeat the command with --fence %d", what, fence, effects, run.Fence)
	}
	revision, err := a.direct.End(ctx, run, a.requestID, a.why)
	return a.resultOr(err, &controlpb.CloseSessionResponse{Revision: revision}, "ended %s. %s", what, effects)
}

// signsOfLife says whether the process of a run is renewing. Only a dry run takes the time to watch it.
func (a *asker) signsOfLife(ctx context.Context, run direct.Run) string {
	const watchFor = 2 * time.Second // over two heartbeats
	last := "has never renewed its lease"
	if run.Silence >= 0 {
		last = fmt.Sprintf("last renewed its lease %v ago", run.Silence.Round(time.Second))
	}
	switch {
	case a.fence == run.Fence:
		return "The process " + last
	case a.direct.Renews(ctx, run, watchFor):
		return "The process is alive and still renewing its lease; stop the run with " + a.hint("mesh", "leaders", "evict", "--scope", a.scope)
	}
	return fmt.Sprintf("The process showed no sign of life within %v, and %s", watchFor, last)
}

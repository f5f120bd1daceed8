package rule

import (
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
)

// This file maps each command to the protocol version that introduced the fields that it uses.

// CommandVersion returns the protocol version that a command needs. Additions to the schema of
// commands get the next version here, and [ProtocolVersion] is raised to it.
func CommandVersion(c *logpb.Command) uint32 {
	switch {
	case c.GetActivateVersion() != nil:
		return max(c.GetActivateVersion().Version, Protocol4)
	case reportsFailure(c), marksLock(c):
		return Protocol10
	case reportsLapse(c), c.GetTransfer().GetInStep():
		return Protocol9
	case promisesReports(c), len(c.GetResign().GetOpened()) > 0:
		return Protocol8
	case c.GetStand().GetOnce(), c.GetStand().GetRun() != nil, returnsAttempt(c):
		return Protocol8
	case c.GetWithdraw().GetDrain(), c.GetOpenSession().GetAfterOutage():
		return Protocol7
	case c.GetJumpFence().GetSuspend(), c.GetBeginRun().GetOverdueAfterNs() != 0, c.GetCordonScopes() != nil:
		return Protocol6
	case c.GetAnnouncePeriod() != nil, c.GetEditJob() != nil, c.GetBeginRun().GetMaxAttempts() > 0, hasKeyDetails(c.GetBeginRun()):
		return Protocol5
	case c.GetKeeper().GetRenewals() != 0, namesProcess(c), usesPlacement(c):
		return Protocol5
	case c.Quota != nil, c.GetWriteLease() != nil, c.GetBeginRun() != nil, c.GetCollectScopes() != nil, len(c.GetResign().GetFinished()) > 0:
		return Protocol4
	case c.GetCloseSession().GetExited():
		return Protocol4
	}
	return 1
}

// reportsFailure reports whether c names leaderships whose work has failed.
func reportsFailure(c *logpb.Command) bool {
	return len(c.GetResign().GetFailed())+len(c.GetCloseSession().GetFailed()) > 0
}

// marksLock reports whether c has a candidacy that wants its scope as a lock.
func marksLock(c *logpb.Command) bool {
	return c.GetStand().GetLock() || slices.ContainsFunc(c.GetOpenSession().GetStands(), (*logpb.Stand).GetLock)
}

// reportsLapse reports whether c says that a member stopped because its lease was not renewed in time.
func reportsLapse(c *logpb.Command) bool {
	return c.GetResign().GetLapsed() || c.GetCloseSession().GetLapsed()
}

// promisesReports reports whether c has a candidacy whose member will report the shards that it opens.
func promisesReports(c *logpb.Command) bool {
	return c.GetStand().GetReports() || slices.ContainsFunc(c.GetOpenSession().GetStands(), (*logpb.Stand).GetReports)
}

// returnsAttempt reports whether c ends a run whose work never started, and so does not count as an attempt.
func returnsAttempt(c *logpb.Command) bool {
	return slices.ContainsFunc(c.GetResign().GetFinished(), (*logpb.RunOutcome).GetUnstarted)
}

// hasKeyDetails reports whether b sets any optional field of protocol 5.
func hasKeyDetails(b *logpb.BeginRun) bool {
	return b.GetPeriod() != nil || b.GetMaxRunNs() != 0 || b.GetSince() != 0
}

func namesProcess(c *logpb.Command) bool {
	return c.GetOpenSession().GetProcess() != "" || c.GetTransfer().GetToProcess() != "" || c.GetCordon().GetProcess() != ""
}

// usesPlacement reports whether a command uses assignments or zones.
func usesPlacement(c *logpb.Command) bool {
	return c.GetAssign() != nil || c.GetFollowAssignments() != nil || c.GetCordon().GetLabel() != "" ||
		slices.ContainsFunc(c.GetDeclareScopes().GetScopes(), func(spec *logpb.ScopeSpec) bool { return spec.GetPlacement() != nil })
}

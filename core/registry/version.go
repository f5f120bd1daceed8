package registry

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The replicated version gate has two steps.
//
// First, every replica announces in the log which protocol version it understands. The registry's
// version is the lowest that a voter has announced. It never falls.
//
// Second, the registrar proposes ActivateVersion, and commands follow the new rules from that entry
// on. Announcements alone must not change any rule: a node that was downgraded after its announcement
// would go on applying the old rules and diverge unnoticed. At ActivateVersion it stops instead.
//
// Everything that Apply does is subject to the gate, including the text of a refusal, because replies
// are part of the state. rules.go lists what each version changed.

// RulesVersion returns the protocol version whose rules the registry applies.
func (g *Registry) RulesVersion() uint32 { return max(g.state.RulesVersion, 1) }

// CommandVersion returns the protocol version that a command needs. Additions to the schema of
// commands get the next version here, and [ProtocolVersion] is raised to it. It is a variable so
// that tests can simulate a future version.
var CommandVersion = func(c *logpb.Command) uint32 {
	switch {
	case c.GetActivateVersion() != nil:
		return max(c.GetActivateVersion().Version, version4)
	case reportsFailure(c), marksLock(c):
		return version10
	case reportsLapse(c), c.GetTransfer().GetInStep():
		return version9
	case promisesReports(c), len(c.GetResign().GetOpened()) > 0:
		return version8
	case c.GetStand().GetOnce(), c.GetStand().GetRun() != nil, returnsAttempt(c):
		return version8
	case c.GetWithdraw().GetDrain(), c.GetOpenSession().GetAfterOutage():
		return version7
	case c.GetJumpFence().GetSuspend(), c.GetBeginRun().GetOverdueAfterNs() != 0, c.GetCordonScopes() != nil:
		return version6
	case c.GetAnnouncePeriod() != nil, c.GetEditJob() != nil, c.GetBeginRun().GetMaxAttempts() > 0, hasKeyDetails(c.GetBeginRun()):
		return version5
	case c.GetKeeper().GetRenewals() != 0, namesProcess(c), places(c):
		return version5
	case c.Quota != nil, c.GetWriteLease() != nil, c.GetBeginRun() != nil, c.GetCollectScopes() != nil, len(c.GetResign().GetFinished()) > 0:
		return version4
	case c.GetCloseSession().GetExited():
		return version4
	}
	return 1
}

func namesProcess(c *logpb.Command) bool {
	return c.GetOpenSession().GetProcess() != "" || c.GetTransfer().GetToProcess() != "" || c.GetCordon().GetProcess() != ""
}

// places reports whether a command uses assignments or zones.
func places(c *logpb.Command) bool {
	return c.GetAssign() != nil || c.GetFollowAssignments() != nil || c.GetCordon().GetLabel() != "" ||
		slices.ContainsFunc(c.GetDeclareScopes().GetScopes(), func(spec *logpb.ScopeSpec) bool { return spec.GetPlacement() != nil })
}

// Compatible returns c without the optional fields that some replica may not understand yet. It
// does not modify c.
func (g *Registry) Compatible(c *logpb.Command) *logpb.Command {
	c = g.compatibleLocks(g.compatibleFailures(c))
	if !g.follows(reportedShards) && promisesReports(c) {
		c = withoutReports(c)
	}
	if reportsLapse(c) && !g.follows(reportedLapses) {
		c = withoutLapse(c)
	}
	if w := c.GetWithdraw(); w.GetDrain() && !g.follows(drainingWithdrawals) {
		w, c = shallowClone(w), shallowClone(c)
		w.Drain = false
		c.Kind = &logpb.Command_Withdraw{Withdraw: w}
	}
	if returnsAttempt(c) && !g.follows(unstartedRuns) {
		c = countingAttempts(c)
	}
	if b := c.GetBeginRun(); b.GetOverdueAfterNs() != 0 && !g.follows(tracedRuns) {
		b, c = shallowClone(b), shallowClone(c)
		b.OverdueAfterNs = 0
		c.Kind = &logpb.Command_BeginRun{BeginRun: b}
	}
	if b := c.GetBeginRun(); hasKeyDetails(b) && !g.follows(jobKeys) {
		b, c = shallowClone(b), shallowClone(c)
		b.Period, b.MaxRunNs, b.Since = nil, 0, 0
		c.Kind = &logpb.Command_BeginRun{BeginRun: b}
	}
	if o := c.GetOpenSession(); o.GetProcess() != "" && !g.follows(processNames) {
		o, c = shallowClone(o), shallowClone(c)
		o.Process = ""
		c.Kind = &logpb.Command_OpenSession{OpenSession: o}
	}
	if c.Quota == nil || g.follows(memberQuotas) {
		return c
	}
	c = shallowClone(c)
	c.Quota = nil
	return c
}

// hasKeyDetails reports whether b has fields of protocol 5 that a run can do without.
func hasKeyDetails(b *logpb.BeginRun) bool {
	return b.GetPeriod() != nil || b.GetMaxRunNs() != 0 || b.GetSince() != 0
}

// CanActivate reports whether the rules of a version are not active yet, although all the given
// replicas have announced that they understand them. A node that is being added delays the
// activation only if it has announced an older version.
func (g *Registry) CanActivate(version uint32, replicas []core.NodeID) bool {
	if version < version4 || version <= g.state.RulesVersion || len(replicas) == 0 {
		return false
	}
	for _, id := range core.SortedKeys(g.state.Nodes) {
		if v := g.state.Versions[id]; !g.votes(core.NodeID(id)) && v != 0 && v < version {
			return false
		}
	}
	return !slices.ContainsFunc(replicas, func(id core.NodeID) bool { return g.AnnouncedVersion(id) < version })
}

func (g *Registry) activateVersion(a *logpb.ActivateVersion) {
	if !g.PacesShards() && a.Version >= uint32(pacedShards) && len(g.vacant.byID) > 0 { // the queue takes over the shards that are waiting
		g.outcome.Unfilled = true
	}
	g.state.RulesVersion = max(g.state.RulesVersion, a.Version)
	g.state.ActiveVersion = max(g.state.ActiveVersion, a.Version)
	if g.follows(leaseObjects) {
		g.adoptLeases()
	}
	g.recountSpread()
}

// Gate refuses a command that some replica may not understand: in the log it would stop that
// replica for good. The version only rises, so a replica that lags refuses too much, never too
// little.
func (g *Registry) Gate(c *logpb.Command) error {
	needed, active := CommandVersion(c), g.state.ActiveVersion
	if needed >= version4 {
		active = g.RulesVersion()
	}
	if needed > active && c.GetActivateVersion() == nil {
		return core.Refuse(core.CodeUnsupported, "needs protocol version %d; the registry is at %d until every replica announced more", needed, active)
	}
	return nil
}

func (g *Registry) announceVersion(a *logpb.AnnounceVersion) *core.Error {
	if a.Replica == 0 || a.MaxVersion == 0 {
		return core.Invalid("announceVersion", "replica and maxVersion must not be 0")
	}
	if a.MaxVersion < g.state.ActiveVersion {
		return core.Refuse(core.CodeUnsupported, "replica %d understands protocol version %d only; the registry uses %d already", a.Replica, a.MaxVersion, g.state.ActiveVersion)
	}
	if _, known := g.state.Versions[a.Replica]; !known && len(g.state.Versions) >= 4*core.MaxReplicas {
		return core.OverLimit("replica", "too many replicas announced a version")
	}
	if g.removedIDs[core.NodeID(a.Replica)] {
		return core.Refuse(core.CodeConflict, "node %d was removed", a.Replica)
	}
	if a.Node != nil {
		if err := g.introduceNode(core.NodeID(a.Replica), a.Node); err != nil {
			return err
		}
	}
	g.state.Versions[a.Replica] = a.MaxVersion
	g.raiseVersion()
	return nil
}

func (g *Registry) raiseVersion() {
	if len(g.state.Voters) == 0 {
		return
	}
	lowest := ^uint32(0)
	for _, v := range g.state.Voters {
		lowest = min(lowest, g.state.Versions[v])
	}
	g.state.ActiveVersion = max(g.state.ActiveVersion, lowest)
}

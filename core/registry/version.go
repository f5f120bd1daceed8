package registry

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The replicated version gate. A command of a newer protocol version is proposed only after every
// voter has announced that it understands that version. Announcements are log entries, so every
// replica raises the version at the same entry. It never falls, since newer commands may already
// be in the log.

// CommandVersion returns the protocol version that a command needs. Additions to the schema of
// commands get the next version here, and ProtocolVersion is raised to it. It is a variable so
// that tests can simulate a future version.
var CommandVersion = func(*logpb.Command) uint32 { return 1 }

// Gate refuses a command that some replica may not understand: in the log it would stop that
// replica for good. The version only rises, so a replica that lags refuses too much, never too
// little.
func (g *Registry) Gate(c *logpb.Command) error {
	if v := CommandVersion(c); v > g.state.ActiveVersion {
		return core.Refuse(core.CodeUnsupported, "needs protocol version %d; the registry is at %d until every replica announced more", v, g.state.ActiveVersion)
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

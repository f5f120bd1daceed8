package apply

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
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
// are part of the state. Package rule lists what each version changed.

func (g *Machine) announceVersion(a *logpb.AnnounceVersion) *core.Error {
	if a.Replica == 0 || a.MaxVersion == 0 {
		return core.Invalid("announceVersion", "replica and maxVersion must not be 0")
	}
	if a.MaxVersion < g.State.ActiveVersion {
		return core.Refuse(core.CodeUnsupported, "replica %d understands protocol version %d only; the registry uses %d already", a.Replica, a.MaxVersion, g.State.ActiveVersion)
	}
	if _, known := g.State.Versions[a.Replica]; !known && len(g.State.Versions) >= 4*core.MaxReplicas {
		return core.OverLimit("replica", "too many replicas announced a version")
	}
	if g.RemovedNodeIDs[core.NodeID(a.Replica)] {
		return core.Refuse(core.CodeConflict, "node %d was removed", a.Replica)
	}
	if a.Node != nil {
		if err := g.introduceNode(core.NodeID(a.Replica), a.Node); err != nil {
			return err
		}
	}
	g.State.Versions[a.Replica] = a.MaxVersion
	g.raiseVersion()
	return nil
}

func (g *Machine) raiseVersion() {
	if len(g.State.Voters) == 0 {
		return
	}
	lowest := ^uint32(0)
	for _, v := range g.State.Voters {
		lowest = min(lowest, g.State.Versions[v])
	}
	g.State.ActiveVersion = max(g.State.ActiveVersion, lowest)
}

func (g *Machine) activateVersion(a *logpb.ActivateVersion) {
	if !g.PacesShards() && a.Version >= uint32(rule.PacedShards) && len(g.Vacant.ByID) > 0 { // the queue takes over the shards that are waiting
		g.outcome.Unfilled = true
	}
	g.State.RulesVersion = max(g.State.RulesVersion, a.Version)
	g.State.ActiveVersion = max(g.State.ActiveVersion, a.Version)
	if g.Follows(rule.LeaseObjects) {
		g.adoptLeases()
	}
	g.RecountSpread()
}

// rewordings lists the refusals whose texts have changed. Replies are part of the replicated state, so the text of a
// refusal that Apply makes must not change under the rules of a released protocol version. To reword one, wrap the new text
// in refusalText and add both texts here. They must have the same format verbs.
var rewordings = []rewording{
	{
		"node %q was removed, and its name is never used again because its disk may have lost its votes; choose another name",
		"node %q was removed, and its name is never used again: its disk may have forgotten its votes; choose another name",
	},
	{
		"node %q already exists with other addresses (peer %s); to change them, restart the node with the new ones",
		"node %q is there with other addresses (peer %s); it announces new ones itself when it starts with them",
	},
	{
		"id %d of node %q is already used by another node; choose another name",
		"id %d of node %q is that of another node; choose another name",
	},
	{
		"the cluster already has %d nodes; remove one first",
		"%d nodes are there already; remove one first",
	},
	{
		"the cluster has used up its limit of %d node names",
		"%d names of removed nodes are remembered, and no more can be",
	},
	{
		"node %q is %s; the registrar must be a voter that is not being removed",
		"node %q is %s, and only a voter that stays can be registrar",
	},
	{
		"scope %q is being retired; declare it again after its leader has released it",
		"scope %q is being given up by its holder; declare it when it is gone",
	},
	{
		"all scopes and their labels would take %d bytes, and the limit is %d; shorten labels, or retire scopes",
		"all scopes would have %d bytes with their labels, at most %d are kept; shorten labels, or retire scopes",
	},
	{
		"the session campaigns with too many selectors; withdraw one",
		"the session stands for too many selectors; withdraw one",
	},
	{
		"the session's selectors would take %d bytes, and the limit is %d; withdraw one",
		"the selectors of the session would have %d bytes, at most %d are kept; withdraw one",
	},
	{
		"session %d does not campaign with that selector",
		"session %d does not stand for that selector",
	},
	{
		"member %q does not campaign for scope %q, is cordoned, is backing off, leads too many scopes, or has no live session",
		"member %q does not stand for scope %q, is cordoned, leads as many as one may, or has no live session",
	},
	{
		"scope %q has no leader to ask; one is elected as soon as a member campaigns for it",
		"scope %q has no leader to ask; it is elected as soon as a member stands",
	},
	{
		"the leader of scope %q is not being drained, or a handover is already pending",
		"scope %q is not to be drained, or is asked for already",
	},
	{
		"another handover of scope %q was requested after this move was planned",
		"scope %q was asked for since the move was planned",
	},
	{
		"too many handovers are pending; wait until some have finished",
		"too many scopes are asked for already; wait until some are handed over",
	},
	{
		"scope %q is being retired, which cannot be cancelled",
		"scope %q is being retired; that cannot be withdrawn",
	},
	{
		"no handover of scope %q is pending",
		"nobody asked for scope %q",
	},
	{
		"the leader of scope %q was told to release it at once, which cannot be cancelled",
		"the leader of scope %q was told to let go; that cannot be withdrawn",
	},
}

// refusalText returns the format of a refusal under the active rules.
func (g *Machine) refusalText(text string) string {
	if !g.Follows(rule.PlainRefusals) {
		for _, w := range rewordings {
			if w.text == text {
				return w.version1
			}
		}
	}
	return text
}

type rewording struct{ text, version1 string }

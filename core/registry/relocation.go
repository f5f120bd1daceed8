package registry

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Relocation says how a registry continues in another log, after a loss or from a backup.
type Relocation struct {
	// JumpTo is the lowest fence, session id and revision to be given from now on, if entries may
	// have been lost. 0 means that the log is complete.
	JumpTo uint64
	// LongestTTL is the longest TTL of any session that may be missing in this registry; 0 means
	// that none is missing.
	LongestTTL time.Duration
	// Voters are the replicas of the new log, which announce their addresses anew: they may have the
	// old names on other machines. nil keeps the present ones.
	Voters []core.NodeID
	// Actor, CorrelationID and WallNs (Unix nanoseconds) are for the audit trail.
	Actor, CorrelationID string
	WallNs               int64
}

// Relocate prepares the registry to continue in another log, at a new revision. Every session
// ends, because no keeper in the new log knows how long it has been silent. Elections wait until no
// former leader can believe that it leads. Fences, scope terms, kept replies and the audit chain
// continue. It returns the records of what ended.
func (g *Registry) Relocate(m Relocation) []*core.Record {
	g.begin(g.state.Revision+1, &logpb.Entry{WallNs: m.WallNs})
	g.command = &logpb.Command{CorrelationId: m.CorrelationID, Actor: m.Actor}
	if m.JumpTo > 0 {
		g.jump(m.JumpTo)
	}
	g.endAll(int64(m.LongestTTL))
	g.state.LongestTtlNs = g.state.WaitNs // a jump that follows under the rules of version 1 waits that long
	clear(g.state.Observed)               // from the old cluster's gossip
	// The new log counts its terms from 1.
	g.state.KeeperTerm, g.state.KeeperNumber = 0, 0
	if m.Voters != nil {
		g.state.Voters = (&Members{Voters: m.Voters}).voters()
		clear(g.state.Versions)
		for _, id := range core.SortedKeys(g.state.Nodes) {
			n := g.state.Nodes[id]
			n.PeerAddress, n.HttpAddress, n.GrpcAddress = "", "", ""
		}
	}
	g.relocateNodes()
	return g.finish().Records
}

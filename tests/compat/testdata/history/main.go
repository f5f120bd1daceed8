// Command history writes the raft.db of node-1 with a random history and all its audit records. It is built against
// release 0.1. It prints what leaderd import must report, and then the names of the other voters.
//
// usage: history DIR SEED
package main

import (
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const entries = 3000

type history struct {
	*rand.Rand
	g        *core.Registry
	batch    core.Batch
	members  core.LogMembers
	names    map[core.NodeID]string
	requests int
	keeper   uint64
}

func main() {
	seed, err := strconv.ParseUint(os.Args[2], 10, 64)
	check(err)
	h := &history{Rand: rand.New(rand.NewPCG(seed, 0)), g: core.NewRegistry(0), names: map[core.NodeID]string{}}
	for i := 1; i <= 40; i++ {
		h.names[core.NodeIDOf(fmt.Sprint("node-", i))] = fmt.Sprint("node-", i)
	}
	bootstrap := &logpb.Bootstrap{ClusterId: "compat", FormationMembers: uint32(seed % 3)}
	for _, name := range []string{"node-1", "node-2", "node-3"} {
		h.members.Voters = append(h.members.Voters, core.NodeIDOf(name))
		bootstrap.Voters = append(bootstrap.Voters, uint64(core.NodeIDOf(name)))
	}
	h.apply(&logpb.Command{RequestId: "bootstrap", Kind: &logpb.Command_Bootstrap{Bootstrap: bootstrap}})
	snapshotAt := h.IntN(entries) - entries/2 // half of the histories have none
	for i := range entries {
		h.apply(h.command(), h.command())
		if h.IntN(20) == 0 {
			h.changeNodes()
		}
		if i == snapshotAt {
			data, err := proto.Marshal(h.g.Snapshot())
			check(err)
			h.batch.Checkpoint = core.FirstRaftSnapshot(h.members.Voters, h.g.Revision(), data)
			for _, id := range h.members.Learners {
				conf := h.batch.Checkpoint.Metadata.ConfState
				conf.Learners = append(conf.Learners, uint64(id))
			}
			h.batch.CompactTo = h.g.Revision()
		}
	}
	h.batch.HardState = &raftpb.HardState{Term: proto.Uint64(1), Commit: proto.Uint64(h.g.Revision())}
	h.batch.AuditedTo = h.g.Revision()
	file, _, err := raftlog.Open(raftlog.Options{Dir: os.Args[1], ClusterID: "compat", NodeID: core.NodeIDOf("node-1")})
	check(err)
	check(file.Persist(h.batch))
	check(file.Close())
	// The import adds one record.
	fmt.Printf("%d scopes, next fence %d, audit trail of %d records\n", len(h.g.Scopes()), h.g.LastFence()+1, len(h.batch.Records)+1)
	for _, id := range h.members.Voters[1:] {
		fmt.Println(h.names[id])
	}
}

func (h *history) next() uint64 { return max(h.g.Revision(), 1) + 1 }

func (h *history) keep(kind raftpb.EntryType, data []byte, out *core.Outcome, err error) {
	check(err)
	h.batch.Entries = append(h.batch.Entries, &raftpb.Entry{Type: &kind, Term: proto.Uint64(1), Index: proto.Uint64(out.Revision), Data: data})
	h.batch.Records = append(h.batch.Records, out.Records...)
}

func (h *history) apply(commands ...*logpb.Command) {
	data, err := proto.Marshal(&logpb.Entry{WallNs: int64(h.next()), Commands: commands})
	check(err)
	out, err := h.g.Apply(h.next(), 1, data)
	h.keep(raftpb.EntryNormal, data, out, err)
}

// changeNodes takes one step towards the nodes that the registry asks for, as a registrar does. node-1 stays.
func (h *history) changeNodes() {
	for _, n := range h.g.Nodes() {
		m := &h.members
		without := func(ids []core.NodeID, id core.NodeID) []core.NodeID {
			return slices.DeleteFunc(slices.Clone(ids), func(other core.NodeID) bool { return other == id })
		}
		step := func(kind raftpb.ConfChangeType, id core.NodeID) *raftpb.ConfChangeSingle {
			return &raftpb.ConfChangeSingle{Type: &kind, NodeId: proto.Uint64(uint64(id))}
		}
		old := core.NodeIDOf(n.Replaces)
		switch learner := slices.Contains(m.Learners, n.ID); {
		case n.Stage == core.NodeLeaving && (learner || slices.Contains(m.Voters[1:], n.ID)):
			m.Voters, m.Learners = without(m.Voters, n.ID), without(m.Learners, n.ID)
			h.change(step(raftpb.ConfChangeRemoveNode, n.ID))
		case n.Stage != core.NodeLearner:
			continue
		case !learner:
			m.Learners = append(m.Learners, n.ID)
			h.change(step(raftpb.ConfChangeAddLearnerNode, n.ID))
		case slices.Contains(m.Voters[1:], old):
			m.Outgoing, m.Voters, m.Learners = m.Voters, append(without(m.Voters, old), n.ID), without(m.Learners, n.ID)
			h.change(step(raftpb.ConfChangeAddNode, n.ID), step(raftpb.ConfChangeRemoveNode, old))
			m.Outgoing = nil
			h.change()
		default:
			m.Voters, m.Learners = append(m.Voters, n.ID), without(m.Learners, n.ID)
			h.change(step(raftpb.ConfChangeAddNode, n.ID))
		}
		return
	}
}

func (h *history) change(steps ...*raftpb.ConfChangeSingle) {
	change := &raftpb.ConfChangeV2{Changes: steps}
	var err error
	if len(steps) > 0 {
		change.Context, err = proto.Marshal(&logpb.Entry{WallNs: int64(h.next())})
		check(err)
	}
	data, err := proto.Marshal(change)
	check(err)
	out, err := h.g.ApplyMembers(h.next(), change.Context, h.members)
	h.keep(raftpb.EntryConfChangeV2, data, out, err)
}

func pick[T any](h *history, all ...T) (one T) {
	if len(all) > 0 {
		one = all[h.IntN(len(all))]
	}
	return one
}

func (h *history) member() string { return fmt.Sprint("member-", h.IntN(5)) }

func (h *history) scope() string {
	return fmt.Sprintf("shard/ns%d/%d", h.IntN(2), h.IntN(pick(h, 5, 150)))
}

func (h *history) node() *logpb.Node {
	name := fmt.Sprint("node-", 2+h.IntN(39))
	return &logpb.Node{Id: uint64(core.NodeIDOf(name)), Name: name, PeerAddress: pick(h, "a:1", "a:1", "b:1")}
}

func (h *history) selector() *logpb.Selector {
	return pick(h, &logpb.Selector{}, &logpb.Selector{Kind: "shard", Namespace: "ns0"}, &logpb.Selector{Id: h.scope()},
		&logpb.Selector{Labels: map[string]string{"tier": "a"}})
}

func (h *history) command() *logpb.Command {
	h.requests++
	c := &logpb.Command{
		RequestId: fmt.Sprint(h.requests - pick(h, 0, 0, 0, 0, 0, 0, 0, 0, 0, 3)), Base: h.g.Revision(), CorrelationId: fmt.Sprint("c", h.requests),
		Actor: h.member(), Why: pick(h, "", "", "", "maintenance"),
	}
	session, token := uint64(pick(h, h.g.Sessions()...).ID), pick(h, h.g.Tokens()...)
	other := pick(h, slices.DeleteFunc(h.g.Nodes(), func(n core.NodeInfo) bool { return n.ID == h.members.Voters[0] })...)
	switch n := h.IntN(100); {
	case n < 6:
		open := &logpb.OpenSession{MemberId: h.member(), Weight: pick[uint32](h, 1, 1, 3), TtlNs: 1e9, Replaces: pick(h, 0, session)}
		for range h.IntN(3) {
			open.Stands = append(open.Stands, &logpb.Stand{Selector: h.selector(), Priority: pick[int32](h, 0, 0, 0, 1, -1)})
		}
		c.Kind = &logpb.Command_OpenSession{OpenSession: open}
	case n < 8:
		c.Kind = &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: session}}
	case n < 16:
		h.keeper++
		c.Kind = &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
			Term: pick[uint64](h, 1, 1, 1, 1, 2), Number: h.keeper - pick[uint64](h, 0, 0, 1), Session: session, Kind: logpb.KeeperDecision_Kind(1 + h.IntN(3)),
		}}
	case n < 21:
		c.Kind = &logpb.Command_Stand{Stand: &logpb.Stand{Session: session, Selector: h.selector(), Priority: pick[int32](h, 0, 0, 2), Number: h.Uint64N(6)}}
	case n < 25:
		c.Kind = &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: session, Selector: h.selector(), Number: h.Uint64N(6)}}
	case n < 55:
		if asked := slices.DeleteFunc(h.g.Scopes(), func(s core.ScopeStatus) bool { return s.Ask == nil }); len(asked) > 0 && n < 48 {
			token = pick(h, asked...).Leader
		}
		c.Kind = &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(token.Session), Scope: token.Scope, Fence: pick(h, token.Fence, token.Fence, token.Fence, 1)}}
	case n < 63:
		c.Kind = &logpb.Command_Transfer{Transfer: &logpb.Transfer{
			Scope: h.scope(), ToMember: pick(h, "", h.member()), Reason: pick(h, "transfer", "rebalance", "drain"), Fence: pick(h, 0, 0, token.Fence),
		}}
	case n < 66:
		c.Kind = &logpb.Command_CancelTransfer{CancelTransfer: &logpb.CancelTransfer{Scope: h.scope()}}
	case n < 73:
		declare := &logpb.DeclareScopes{}
		for range 1 + h.IntN(3) {
			spec := &logpb.ScopeSpec{Id: h.scope(), PreferredMember: pick(h, "", "", h.member()), Failover: logpb.ScopeSpec_Failover(1 + h.IntN(2))}
			spec.Labels = pick(h, nil, nil, map[string]string{"tier": "a"})
			declare.Scopes = append(declare.Scopes, spec)
		}
		c.Kind = &logpb.Command_DeclareScopes{DeclareScopes: declare}
	case n < 76:
		c.Kind = &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{h.scope(), h.scope()}}}
	case n < 82:
		c.Kind = &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: h.member(), Cordoned: h.IntN(3) == 0, Drain: h.IntN(2) == 0}}
	case n < 83:
		_, formation := h.g.Forming()
		c.Kind = &logpb.Command_EndFormation{EndFormation: &logpb.EndFormation{Formation: formation - h.Uint64N(2)}}
	case n < 87:
		o := &logpb.Observation{MemberId: h.member(), Health: pick[logpb.Observation_Health](h, 1, 1, 1, 1, 2, 3), Unsupported: h.IntN(10) == 0}
		c.Kind = &logpb.Command_ObserveMembers{ObserveMembers: &logpb.ObserveMembers{Members: []*logpb.Observation{o}}}
	case n < 89:
		report := pick(h, &logpb.SplitBrain{MemberId: h.member(), Reason: "leader-gone"},
			&logpb.SplitBrain{Scope: h.scope(), MemberId: h.member(), Fence: h.Uint64N(2), Reason: "two-claimants"})
		c.Kind = &logpb.Command_ReportSplitBrain{ReportSplitBrain: &logpb.ReportSplitBrain{Reports: []*logpb.SplitBrain{report}}}
	case n < 94:
		id := pick(h, h.members.Voters...)
		node := pick(h, nil, &logpb.Node{Name: h.names[id], PeerAddress: "a:1"})
		c.Kind = &logpb.Command_AnnounceVersion{AnnounceVersion: &logpb.AnnounceVersion{Replica: uint64(id), MaxVersion: uint32(min(3, 1+h.requests/500)), Node: node}}
	case n < 95:
		c.Kind = &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: h.node()}}
	case n < 96:
		c.Kind = &logpb.Command_ReplaceNode{ReplaceNode: &logpb.ReplaceNode{Name: other.Name, By: h.node()}}
	case n < 97:
		remove := &logpb.RemoveNode{Name: other.Name}
		for _, id := range h.members.Voters[:1+h.IntN(len(h.members.Voters))] {
			remove.Reachable = append(remove.Reachable, uint64(id))
		}
		c.Kind = &logpb.Command_RemoveNode{RemoveNode: remove}
	default:
		c.Kind = &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{To: pick(h, "", other.Name)}}
	}
	check(core.CompleteCommand(c))
	if c.GetDeclareScopes() != nil && core.ValidateCommand(c) != nil { // it names a scope twice, so no node would propose it
		return h.command()
	}
	return c
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

package format1

import (
	"fmt"
	"maps"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// The limits of release 0.1. They decided which commands took effect, so they must never change.
const (
	maxScopes       = 16_384
	maxSessions     = 1_024 // also the limit of cordons
	maxStands       = 256
	maxStandBytes   = 16 << 10
	maxReplies      = 16_384
	maxHistory      = 32_768
	maxObserved     = 2_048
	maxObservations = 64 // of one command
	maxVoters       = 9
	maxNodes        = 12
	maxNodeNames    = 4_096
	drainBatch      = 64      // scopes that a drain asks one session for at a time
	drainBudget     = 1 << 15 // sessions that one step of a drain examines
)

// replay is the state machine of release 0.1, without its replies: a refused command simply has no effect.
type replay struct {
	*logpb.State // its History keeps every record; Sessions and Scopes are filled by registry
	sessions     map[uint64]*session
	scopes       map[string]*logpb.Scope
	vacant       map[string]*logpb.Scope
	electable    map[string]*logpb.Scope // the vacant scopes that may have a candidate
	answered     map[string]bool         // the request ids in Replies
	incidents    map[incident]uint64     // the newest record of each split brain

	// Of the entry being applied.
	wallNs  int64
	command *logpb.Command
	ordinal uint32
}

type session struct {
	*logpb.Session
	leads   map[string]*logpb.Scope
	drained map[string]*logpb.Scope // those of leads that a drain has asked for
}

func newSession(s *logpb.Session) *session {
	return &session{Session: s, leads: map[string]*logpb.Scope{}, drained: map[string]*logpb.Scope{}}
}

// newReplay starts from an encoded snapshot, which may be empty.
func newReplay(snapshot []byte) (*replay, error) {
	state, err := decodeSnapshot(snapshot)
	if err == nil {
		err = registry.VerifyChain(nil, state.History)
	}
	if err != nil {
		return nil, fmt.Errorf("the snapshot: %w", err)
	}
	g := &replay{
		State: state, sessions: map[uint64]*session{}, scopes: map[string]*logpb.Scope{}, vacant: map[string]*logpb.Scope{},
		answered: map[string]bool{}, incidents: map[incident]uint64{},
	}
	for _, s := range state.Sessions {
		if s.Id == 0 || s.Id >= state.NextSession {
			return nil, fmt.Errorf("the snapshot: session %d is invalid", s.Id)
		}
		g.sessions[s.Id] = newSession(s)
	}
	for _, sc := range state.Scopes {
		leader := g.sessions[sc.Leader]
		switch {
		case sc.Spec == nil || g.scopes[sc.Spec.Id] != nil || (leader == nil) != (sc.Leader == 0):
			return nil, fmt.Errorf("the snapshot: scope %q is invalid", sc.Spec.GetId())
		case leader == nil:
			g.vacant[sc.Spec.Id] = sc
		default:
			leader.leads[sc.Spec.Id] = sc
			g.setAsk(sc, sc.Ask)
		}
		g.scopes[sc.Spec.Id] = sc
	}
	g.electable = maps.Clone(g.vacant)
	for _, r := range state.Replies {
		g.answered[r.RequestId] = true
	}
	for _, r := range state.History {
		g.noteIncident(r)
	}
	return g, nil
}

// apply executes the entry at an index and term of the log.
func (g *replay) apply(index, term uint64, data []byte) error {
	entry, err := decodeEntry(data)
	if err != nil {
		return err
	}
	g.Revision, g.wallNs, g.ordinal = index, entry.WallNs, 0
	for _, c := range entry.Commands {
		g.command = c
		if k := c.GetKeeper(); k != nil {
			g.decide(k, term)
			continue
		}
		if g.answered[c.RequestId] || c.Base < g.ReplyHorizon {
			continue
		}
		if versionOf(c) <= g.ActiveVersion || c.GetBootstrap() != nil || c.GetAnnounceVersion() != nil {
			g.execute(c)
		}
		g.answered[c.RequestId], g.Replies = true, append(g.Replies, &logpb.Reply{RequestId: c.RequestId, Revision: index})
		if oldest := g.Replies[0]; len(g.Replies) > maxReplies {
			delete(g.answered, oldest.RequestId)
			g.ReplyHorizon, g.Replies = oldest.Revision, g.Replies[1:]
		}
	}
	return nil
}

// versionOf returns the protocol version that a command needed.
func versionOf(c *logpb.Command) uint32 {
	switch c.Kind.(type) {
	case *logpb.Command_ObserveMembers, *logpb.Command_ReportSplitBrain, *logpb.Command_AddNode, *logpb.Command_RemoveNode,
		*logpb.Command_ReplaceNode, *logpb.Command_MoveRegistrar:
		return 3
	}
	switch {
	case c.Why != "":
		return 3
	case c.GetCordon().GetDrain():
		return 2
	}
	return 1
}

func (g *replay) execute(c *logpb.Command) {
	switch k := c.Kind.(type) {
	case *logpb.Command_Bootstrap:
		g.bootstrap(k.Bootstrap)
	case *logpb.Command_AnnounceVersion:
		g.announce(k.AnnounceVersion)
	case *logpb.Command_OpenSession:
		g.openSession(k.OpenSession)
	case *logpb.Command_CloseSession:
		g.endSession(k.CloseSession.Session, core.EventSteppedDown, "session-closed")
	case *logpb.Command_Stand:
		g.stand(k.Stand)
	case *logpb.Command_Withdraw:
		g.withdraw(k.Withdraw)
	case *logpb.Command_Resign:
		g.resign(k.Resign.Session, k.Resign.GivenUp[0])
	case *logpb.Command_Transfer:
		g.transfer(k.Transfer)
	case *logpb.Command_CancelTransfer:
		g.cancelTransfer(k.CancelTransfer.Scope)
	case *logpb.Command_DeclareScopes:
		g.declare(k.DeclareScopes.Scopes)
	case *logpb.Command_RetireScopes:
		g.retire(k.RetireScopes.Scopes)
	case *logpb.Command_Cordon:
		g.cordon(k.Cordon)
	case *logpb.Command_EndFormation:
		g.endFormation(k.EndFormation.Formation)
	case *logpb.Command_ObserveMembers:
		g.observe(k.ObserveMembers.Members)
	case *logpb.Command_ReportSplitBrain:
		g.reportSplitBrain(k.ReportSplitBrain.Reports)
	case *logpb.Command_AddNode:
		g.addNode(k.AddNode.Node)
	case *logpb.Command_RemoveNode:
		g.removeNode(k.RemoveNode)
	case *logpb.Command_ReplaceNode:
		g.replaceNode(k.ReplaceNode)
	case *logpb.Command_MoveRegistrar:
		g.moveRegistrar(k.MoveRegistrar.To)
	}
}

// registry ends the replay with the record that marks the import. It returns the state as a current registry, and
// the records of the snapshot and of the replay, which may be more than the registry keeps. The result depends only on
// the log, so every machine computes the same.
func (g *replay) registry() (*registry.Registry, []*core.Record, error) {
	g.Revision, g.ordinal, g.wallNs = g.Revision+1, 0, g.lastRecordTime()
	g.command = &logpb.Command{Actor: "leaderd import"}
	g.keep(&core.Record{Kind: uint32(core.EventRegistrarMoved), Reason: core.ReasonMoved})
	records := g.History
	g.History = slices.Clone(records[max(0, len(records)-maxHistory):])
	g.FloorRevision, g.FloorOrdinal = g.Revision, 0
	// The replies are not known, so a retry of an old request is refused instead of being executed again.
	g.Replies, g.ReplyHorizon = nil, g.Revision
	// Protocol versions of the two formats are unrelated.
	g.Versions, g.ActiveVersion = nil, 1
	g.Sessions, g.Scopes = nil, slices.Collect(maps.Values(g.scopes))
	for _, id := range core.SortedKeys(g.sessions) {
		g.Sessions = append(g.Sessions, g.sessions[id].Session)
	}
	encoded, err := registry.EncodeSnapshot(g.State)
	if err != nil {
		return nil, nil, err
	}
	current, err := registry.ReadSnapshot(encoded, 0)
	return current, records, err
}

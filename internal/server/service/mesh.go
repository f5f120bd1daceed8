package service

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// statusUnknown is the status of a member that has no session and that gossip does not know.
const statusUnknown = "unknown"

// ListPeers returns the members that gossip or the registry knows.
func (s *Server) ListPeers(ctx context.Context, r *controlpb.ListPeersRequest) (*controlpb.ListPeersResponse, error) {
	if r.GetMemberId() != "" {
		if err := core.CheckMemberID("memberId", r.GetMemberId()); err != nil {
			return nil, err
		}
	}
	if err := bulk.Acquire(ctx, bulk.Lists); err != nil {
		return nil, err
	}
	gossip := s.gossiped()
	all, err := s.readRoll()
	if err != nil {
		return nil, err
	}
	answer, ids := &controlpb.ListPeersResponse{Self: s.o.NodeID, Revision: all.revision}, []string{r.GetMemberId()}
	if r.GetMemberId() == "" {
		ids = knownMembers(all, gossip)
	}
	answer.Peers, answer.Next, err = list(ctx, r, answer, (*controlpb.Peer).GetId, func(p part) ([]*controlpb.Peer, *string, error) {
		rest := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id <= p.after && r.GetMemberId() == "" })
		page, next := pageOf(rest, p.size)
		return all.peers(page, gossip), next, nil
	})
	if r.GetMemberId() != "" && len(answer.Peers) == 0 {
		return nil, &core.Error{Code: core.CodeNotFound, Field: "memberId", Message: "neither gossip nor the registry knows member " + r.GetMemberId()}
	}
	return answer, err
}

// gossiped returns the members that this node's gossip knows, by id.
func (s *Server) gossiped() map[string]*controlpb.Peer {
	gossip := map[string]*controlpb.Peer{}
	for _, p := range ifSet(s.o.Peers) {
		gossip[p.Id] = p
	}
	return gossip
}

// knownMembers returns the sorted ids of the members that the registry or gossip knows.
func knownMembers(r *roll, gossip map[string]*controlpb.Peer) []string {
	ids := slices.AppendSeq(r.census.KnownMembers(), maps.Keys(gossip))
	slices.Sort(ids)
	return slices.Compact(ids)
}

// peers describes the members with these ids, and skips those that neither gossip nor the registry knows.
func (r *roll) peers(ids []string, gossip map[string]*controlpb.Peer) (peers []*controlpb.Peer) {
	if len(ids) == 0 {
		return nil
	}
	members, sessions := r.census.Members(ids), r.byMember()
	for _, id := range ids {
		if m := *members[id]; m != (registry.MemberStatus{}) || gossip[id] != nil {
			peers = append(peers, peerOf(id, m, sessions[id], gossip[id]))
		}
	}
	return peers
}

// peerOf combines what the registry and gossip say of a member. gossiped may be nil.
func peerOf(id string, m registry.MemberStatus, sessions []*registry.SessionStatus, gossiped *controlpb.Peer) *controlpb.Peer {
	p := &controlpb.Peer{Id: id}
	if gossiped != nil {
		p = proto.CloneOf(gossiped)
	} else if len(sessions) > 0 {
		p.Labels = shownLabels(*sessions[len(sessions)-1])
	}
	p.Status = memberHealth(sessions, gossiped.GetStatus())
	p.Cordoned, p.Draining, p.Ineligible = m.Cordoned, m.Draining, m.Ineligible
	p.Sessions, p.Leads, p.HandingOver, p.Stuck = uint32(m.Sessions), uint32(m.Leads), uint32(m.HandingOver), uint32(m.Stuck)
	return p
}

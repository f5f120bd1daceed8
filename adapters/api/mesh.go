package api

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// StatusUnknown is the status of a member that the registry knows and gossip does not.
const StatusUnknown = "unknown"

// ListPeers tells of members, as gossip and as the registry know them.
func (s *Server) ListPeers(_ context.Context, r *controlpb.ListPeersRequest) (*controlpb.ListPeersResponse, error) {
	if r.GetMemberId() != "" {
		if err := core.CheckMemberID("memberId", r.GetMemberId()); err != nil {
			return nil, err
		}
	}
	gossip := map[string]*controlpb.Peer{}
	for _, p := range ifSet(s.o.Peers) {
		gossip[p.Id] = p
	}
	answer := &controlpb.ListPeersResponse{Self: s.o.NodeID}
	ids := []string{r.GetMemberId()}
	err := s.read(func(g *registry.Registry, _ replica.Status) {
		if answer.Revision = g.Revision(); r.GetMemberId() == "" {
			ids = g.KnownMembers()
		}
	})
	if err != nil {
		return nil, err
	}
	if r.GetMemberId() == "" {
		ids = slices.AppendSeq(ids, maps.Keys(gossip))
		slices.Sort(ids)
		ids = slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id <= r.GetAfter() })
		ids, answer.Next = pageOf(ids)
	}
	for _, id := range ids {
		// One look for each, since it takes long for those who lead many scopes.
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
			if p := peerOf(g, id, gossip[id]); p != nil {
				answer.Peers = append(answer.Peers, p)
			}
		})
	}
	if r.GetMemberId() != "" && len(answer.Peers) == 0 {
		return nil, &core.Error{Code: core.CodeNotFound, Field: "memberId", Message: "neither gossip nor the registry knows member " + r.GetMemberId()}
	}
	answer.Peers, answer.Next = fit(answer.Peers, answer.Next, (*controlpb.Peer).GetId)
	return answer, nil
}

// peerOf is what gossip and the registry say of a member; nil: neither knows it.
func peerOf(g *registry.Registry, id string, gossiped *controlpb.Peer) *controlpb.Peer {
	p := &controlpb.Peer{Id: id, Status: StatusUnknown}
	if gossiped != nil {
		p = proto.CloneOf(gossiped)
	} else if session, live := g.SessionOf(id); live {
		status, _ := g.Session(session)
		p.Labels = maps.Clone(status.Labels)
	}
	if known := registered(p, g); !known && gossiped == nil {
		return nil
	}
	return p
}

// registered adds how a member stands in the registry. It returns false if the registry does not know it.
func registered(p *controlpb.Peer, g *registry.Registry) bool {
	m := g.Member(p.Id)
	p.Cordoned, p.Draining, p.Ineligible = m.Cordoned, m.Draining, m.Ineligible
	p.Sessions, p.Leads, p.HandingOver, p.Stuck = uint32(m.Sessions), uint32(m.Leads), uint32(m.HandingOver), uint32(m.Stuck)
	return m != (registry.MemberStatus{})
}

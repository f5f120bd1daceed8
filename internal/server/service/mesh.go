package service

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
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
	answer := &controlpb.ListPeersResponse{Self: s.o.NodeID}
	ids := []string{r.GetMemberId()}
	err := s.Read(func(g *registry.Registry, _ replica.Status) {
		if answer.Revision = g.Revision(); r.GetMemberId() == "" {
			ids = knownMembers(g, gossip)
		}
	})
	if err != nil {
		return nil, err
	}
	answer.Peers, answer.Next, err = list(ctx, r, answer, (*controlpb.Peer).GetId, func(p part) ([]*controlpb.Peer, *string, error) {
		rest := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id <= p.after && r.GetMemberId() == "" })
		page, next := pageOf(rest, p.size)
		return s.peers(page, gossip), next, nil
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
func knownMembers(g *registry.Registry, gossip map[string]*controlpb.Peer) []string {
	ids := slices.AppendSeq(g.KnownMembers(), maps.Keys(gossip))
	slices.Sort(ids)
	return slices.Compact(ids)
}

// peers describes the members with these ids, and skips unknown ones. It reads the registry once for
// each member, because a member that leads many scopes takes long to describe.
func (s *Server) peers(ids []string, gossip map[string]*controlpb.Peer) (peers []*controlpb.Peer) {
	for _, id := range ids {
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
			if p := peerOf(g, id, gossip[id]); p != nil {
				peers = append(peers, p)
			}
		})
	}
	return peers
}

// peerOf is what gossip and the registry say of a member; nil: neither knows it.
func peerOf(g *registry.Registry, id string, gossiped *controlpb.Peer) *controlpb.Peer {
	p := &controlpb.Peer{Id: id}
	if gossiped != nil {
		p = proto.CloneOf(gossiped)
	} else if session, live := g.SessionOf(id); live {
		status, _ := g.Session(session)
		p.Labels = shownLabels(status)
	}
	p.Status = memberHealth(g, id, gossiped.GetStatus())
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

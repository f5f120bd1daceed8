package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Pages tell everything once and in order, in messages that clients take by default.
func TestPages(t *testing.T) {
	t.Parallel()
	const members = maxPage + 100
	g := crowd(t, members) // each leads ten scopes
	large := map[string]string{}
	for i := range core.MaxLabels {
		large[fmt.Sprint("k", i)] = strings.Repeat("v", core.MaxLabelValue)
	}
	for i := range 10 {
		d := &logpb.DeclareScopes{}
		for j := range 80 {
			d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprintf("large/%d/%d", i, j), Kind: "kind0", Labels: large})
		}
		applyTo(t, g, &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	}
	gossip := make([]*controlpb.Peer, core.MaxGossipMembers)
	for i := range gossip {
		gossip[i] = &controlpb.Peer{Id: fmt.Sprint("m", i), Status: "alive", Labels: large}
	}
	s := &Server{o: Options{Source: still{g: g}, Peers: func() []*controlpb.Peer { return gossip }}}
	ctx := access.WithCaller(t.Context(), access.Caller{Name: "reader", Role: access.RoleRead})
	for name, list := range map[string]struct {
		want int
		page func(after string) (answer proto.Message, ids []string, next *string, err error)
	}{
		"leaders": {10*members + 800, func(after string) (proto.Message, []string, *string, error) {
			r, err := s.ListLeaders(ctx, &controlpb.ListLeadersRequest{After: after})
			return r, idsOf(r.GetTokens(), (*controlpb.LeadershipToken).GetScope), r.Next, err
		}},
		"scopes": {10*members + 800, func(after string) (proto.Message, []string, *string, error) {
			r, err := s.ListScopes(ctx, &controlpb.ListScopesRequest{After: after})
			return r, idsOf(r.GetScopes(), (*controlpb.Scope).GetId), r.Next, err
		}},
		"sessions": {members, func(after string) (proto.Message, []string, *string, error) {
			r, err := s.ListSessions(ctx, &controlpb.ListSessionsRequest{After: after})
			return r, idsOf(r.GetSessions(), func(s *controlpb.Session) string { return fmt.Sprintf("%20d", s.Id) }), r.Next, err
		}},
		"peers": {core.MaxGossipMembers, func(after string) (proto.Message, []string, *string, error) {
			r, err := s.ListPeers(ctx, &controlpb.ListPeersRequest{After: after})
			return r, idsOf(r.GetPeers(), (*controlpb.Peer).GetId), r.Next, err
		}},
	} {
		var all []string
		for after, more := "", true; more; {
			answer, ids, next, err := list.page(after)
			if err != nil {
				t.Fatal(name, err)
			}
			if size := proto.Size(answer); len(ids) > maxPage || size > pageBytes+10*maxPage {
				t.Errorf("%s: a page of %d has %d bytes", name, len(ids), size)
			}
			if all = append(all, ids...); next != nil {
				after = *next
			}
			more = next != nil
		}
		if !slices.IsSorted(all) || len(slices.Compact(all)) != list.want {
			t.Errorf("%s: %d are told, want %d", name, len(all), list.want)
		}
	}
}

func idsOf[M any](page []M, id func(M) string) (ids []string) {
	for _, m := range page {
		ids = append(ids, id(m))
	}
	return ids
}

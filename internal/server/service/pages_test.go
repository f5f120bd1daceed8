package service_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The limits of a list.
const (
	maxPage, maxLeads           = 1000, 1000
	pageBytes, grpcMessageBytes = 2 << 20, 4 << 20
)

// Pages tell everything once and in order, in messages that clients take by default.
func TestPages(t *testing.T) {
	t.Parallel()
	const members = maxPage + 100
	g := crowd(t, members) // each leads ten scopes
	large := largestLabels()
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
	s := service.New(service.Options{Source: still{g: g}, Peers: func() []*controlpb.Peer { return gossip }})
	ctx := access.WithCaller(t.Context(), access.Caller{Name: "reader", Role: access.RoleRead})
	for name, list := range map[string]struct {
		want int
		page func(ctx context.Context, after string, size uint32) (answer proto.Message, ids []string, next *string, err error)
	}{
		"leaders": {10*members + 800, func(ctx context.Context, after string, size uint32) (proto.Message, []string, *string, error) {
			r, err := s.ListLeaders(ctx, &controlpb.ListLeadersRequest{After: after, PageSize: size})
			return r, idsOf(r.GetTokens(), (*controlpb.LeadershipToken).GetScope), r.Next, err
		}},
		"scopes": {10*members + 800, func(ctx context.Context, after string, size uint32) (proto.Message, []string, *string, error) {
			r, err := s.ListScopes(ctx, &controlpb.ListScopesRequest{After: after, PageSize: size})
			return r, idsOf(r.GetScopes(), (*controlpb.Scope).GetId), r.Next, err
		}},
		"sessions": {members, func(ctx context.Context, after string, size uint32) (proto.Message, []string, *string, error) {
			r, err := s.ListSessions(ctx, &controlpb.ListSessionsRequest{After: after, PageSize: size})
			return r, idsOf(r.GetSessions(), func(s *controlpb.Session) string { return fmt.Sprintf("%20d", s.Id) }), r.Next, err
		}},
		"peers": {core.MaxGossipMembers, func(ctx context.Context, after string, size uint32) (proto.Message, []string, *string, error) {
			r, err := s.ListPeers(ctx, &controlpb.ListPeersRequest{After: after, PageSize: size})
			return r, idsOf(r.GetPeers(), (*controlpb.Peer).GetId), r.Next, err
		}},
	} {
		var all []string
		for after, more := "", true; more; {
			answer, ids, next, err := list.page(ctx, after, 5000)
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
		if _, ids, next, err := list.page(ctx, "", 0); err != nil || next != nil || !slices.Equal(ids, all) {
			t.Errorf("%s: without paging got %d items, next %v, error %v; want all %d", name, len(ids), next, err, len(all))
		}
		if _, ids, next, err := list.page(ctx, "", 3); err != nil || next == nil || !slices.Equal(ids, all[:3]) {
			t.Errorf("%s: a page of 3 has %v, next %v, error %v", name, ids, next, err)
		}
		// Over gRPC only the sessions and the leaders fit into one message. The other lists must start with a page.
		answer, ids, next, err := list.page(grpc.NewContextWithServerTransportStream(ctx, grpcCall{}), "", 0)
		if fits := name == "sessions" || name == "leaders"; err != nil || proto.Size(answer) > grpcMessageBytes || (next == nil) != fits || (len(ids) == len(all)) != fits {
			t.Errorf("%s: over gRPC got %d items in %d bytes, next %v, error %v", name, len(ids), proto.Size(answer), next, err)
		}
	}
}

// grpcCall marks a context as that of a gRPC call.
type grpcCall struct{ grpc.ServerTransportStream }

func (grpcCall) Method() string { return "/test" }

// A list that is too long for one read of the registry is still complete, and so are the scopes of a session.
func TestLongListsAreComplete(t *testing.T) {
	t.Parallel()
	const scopes = core.MaxLeads + 50
	g := leading(t, scopes, nil)
	s := service.New(service.Options{Source: still{g: g}})
	answer, err := s.ListScopes(t.Context(), &controlpb.ListScopesRequest{})
	if ids := idsOf(answer.GetScopes(), (*controlpb.Scope).GetId); err != nil || answer.Next != nil || !slices.IsSorted(ids) || len(slices.Compact(ids)) != scopes {
		t.Errorf("got %d scopes (%v), want %d", len(ids), err, scopes)
	}
	for size, want := range map[uint32]int{0: core.MaxLeads, 1: maxLeads} {
		sessions, err := s.ListSessions(t.Context(), &controlpb.ListSessionsRequest{PageSize: size})
		if err != nil || len(sessions.Sessions[0].Leads) != want {
			t.Errorf("page size %d: the session does not list %d scopes (%v)", size, want, err)
		}
	}
}

func idsOf[M any](page []M, id func(M) string) (ids []string) {
	for _, m := range page {
		ids = append(ids, id(m))
	}
	return ids
}

// leading returns a registry in which session 1 leads n scopes with these labels.
func leading(t *testing.T, n int, labels map[string]string) *registry.Registry {
	t.Helper()
	g := crowd(t, 1)
	for from := 10; from < n; from += 80 {
		d := &logpb.DeclareScopes{}
		for i := from; i < min(from+80, n); i++ {
			d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("more/", i), Kind: "kind0", Labels: labels})
		}
		applyTo(t, g, &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	}
	return g
}

func largestLabels() map[string]string {
	labels := map[string]string{}
	for i := range core.MaxLabels {
		labels[fmt.Sprint("k", i)] = strings.Repeat("v", core.MaxLabelValue)
	}
	return labels
}

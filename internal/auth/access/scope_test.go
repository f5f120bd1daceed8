package access

import (
	"context"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func granted(grants ...Grant) Caller { return Caller{Name: "member/a", Member: "a", Grants: grants} }

func TestMembersDeclareOnlyGrantedIDs(t *testing.T) {
	orders, team := map[string]string{"namespace": "orders"}, map[string]string{"team": "a"}
	shards := Grant{Kind: "shard", Namespace: "orders"}
	for _, tc := range []struct {
		grant    Grant
		selector *logpb.Selector
		want     bool
	}{
		{shards, &logpb.Selector{Id: "shard/orders/1", Labels: team}, true},
		{shards, &logpb.Selector{Id: "shard/billing/1"}, false},
		{shards, &logpb.Selector{Id: "billing/eu", Kind: "shard", Labels: orders}, false},
		{shards, &logpb.Selector{Kind: "shard", Namespace: "orders"}, false},
		{Grant{Namespace: "orders"}, &logpb.Selector{Id: "shard/orders/1"}, true},
		{Grant{Namespace: "orders"}, &logpb.Selector{Id: "billing/eu", Labels: orders}, false},
		{Grant{Namespace: "orders", Labels: team}, &logpb.Selector{Id: "shard/orders/1", Labels: team}, true},
		{Grant{Namespace: "orders", Labels: team}, &logpb.Selector{Id: "shard/orders/1"}, false},
		{Grant{Kind: "shard", Labels: team}, &logpb.Selector{Id: "shard/billing/1", Labels: team}, false},
		{Grant{ID: "shard/orders/*"}, &logpb.Selector{Id: "shard/orders/1", Kind: "shard"}, true},
		{Grant{ID: "shard/orders/*"}, &logpb.Selector{Id: "billing/eu", Kind: "shard", Labels: orders}, false},
		{Grant{Labels: team}, &logpb.Selector{Id: "billing/eu", Labels: team}, false},
		{Grant{Kind: "report"}, &logpb.Selector{Id: "billing/eu", Kind: "report"}, false},
		{Grant{Kind: "custom"}, &logpb.Selector{Id: "job", Kind: "custom"}, true},
		{Grant{Kind: "custom"}, &logpb.Selector{Id: "lease/apps/job", Kind: "custom"}, false},
		{Grant{Kind: "lease"}, &logpb.Selector{Id: "lease/apps/job", Kind: "lease"}, true},
		{Grant{Kind: "lease"}, &logpb.Selector{Id: "billing/eu", Kind: "lease"}, false},
		{Grant{Kind: "global"}, &logpb.Selector{Id: core.GlobalControl, Kind: "global"}, true},
		{Grant{Kind: "global"}, &logpb.Selector{Id: "billing/eu", Kind: "global"}, false},
		{Grant{ID: "billing/*", MaxPriority: -1}, &logpb.Selector{Id: "billing/x", Kind: "report", Labels: team}, true},
		{Grant{ID: "billing/*", Kind: "report"}, &logpb.Selector{Id: "billing/x", Kind: "report"}, true},
		{Grant{ID: "billing/*"}, &logpb.Selector{Id: "billing/x", Kind: "shard", Labels: orders}, false},
		{Grant{ID: "billing/*"}, &logpb.Selector{Id: "billing/x", Kind: "global"}, false},
		{Grant{ID: EveryScope}, &logpb.Selector{Id: "billing/x", Kind: "shard"}, true},
	} {
		if err := granted(tc.grant).MayDeclare(tc.selector); (err == nil) != tc.want {
			t.Errorf("%+v declares {%v}: %v", tc.grant, tc.selector, err)
		}
	}
}

// If this failed, a member would be elected and then lose its session, again and again.
func TestAMemberMayLeadWhateverItMayBeElectedFor(t *testing.T) {
	scopes := universe()
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			g, sel := drawGrant(t), drawSelector(t)
			repeat(t, g, sel)
			if !g.covers(sel, g.MaxPriority) {
				continue
			}
			for _, spec := range scopes {
				if !picks(sel.Id, sel.Kind, sel.Namespace, sel.Labels, spec) {
					continue
				}
				if err := granted(g).MayLead(spec); err != nil {
					t.Fatalf("%+v covers {%v}, which selects %v: %v", g, sel, spec, err)
				}
			}
		}
	})
	for _, g := range []Grant{{}, {ID: "job/*"}, {Kind: "shard"}} {
		wantDenied(t, granted(g).MayLead(&logpb.ScopeSpec{Id: "job", Kind: "custom"}), false, "has no grant for scope job")
	}
}

func TestAReloadAppliesToOpenStreams(t *testing.T) {
	operator := newAuthority(t, testCluster).show(t, client("operate"))
	acting := func(member string, grants ...Grant) Options {
		return Options{Cluster: testCluster, now: newClock().now,
			Entries: []Entry{{Match: "spiffe://" + testCluster + "/client/operate", Roles: []Role{RoleMember}, Member: member, Grants: grants}}}
	}
	job := &logpb.Selector{Id: "job"}
	synctest.Test(t, func(t *testing.T) {
		first := acting("a", jobGrant)
		first.AnonymousRead = true
		limiter, err := NewLimiter(Limits{RequestsPerSecond: 10, Burst: 10, StreamsPerCaller: 1, SessionsPerMember: 1})
		if err != nil {
			t.Fatal(err)
		}
		gate := Gate{Authenticator: newAuthenticator(t, first), Limiter: limiter}
		enter := func(e Evidence) context.Context {
			ctx, err := gate.Enter(t.Context(), e)
			if err != nil {
				t.Fatal(err)
			}
			return ctx
		}
		reload := func(o Options) {
			if err := gate.Authenticator.Set(o); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		reloads := make(chan struct{}, 3)
		member, stop := Follow(enter(operator), func() { reloads <- struct{}{} })
		defer stop()
		anonymous := enter(Evidence{Remote: "192.0.2.1:1"})

		reload(acting("a"))
		wantDenied(t, CallerFrom(member).MayStand(job, 0), false, "no grant")
		reader, stop := Follow(anonymous, nil) // the reload came between admission and Follow
		defer stop()
		synctest.Wait()
		wantDenied(t, context.Cause(reader), true, "certificate")

		reload(acting("a", jobGrant))
		if err := CallerFrom(member).MayStand(job, 0); err != nil || member.Err() != nil || len(reloads) != 2 {
			t.Errorf("after the grant was restored: %v, stream %v, %d reloads", err, member.Err(), len(reloads))
		}
		reload(acting("b", jobGrant))
		wantDenied(t, context.Cause(member), false, "mesh.member for a")
	})
}

package virtualcluster_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestRaiseTTLMakesTheTTLAMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, testcluster.Options{Latency: 10 * time.Millisecond})
		time.Sleep(5 * time.Second) // the nodes measure their round trips
		for _, c := range []struct {
			o      client.Options
			raised bool
		}{
			{client.Options{MemberID: "raised", TTL: core.MinTTL, RaiseTTL: true}, true},
			{client.Options{MemberID: "fixed", TTL: core.MinTTL}, false},
			{client.Options{MemberID: "long", TTL: time.Minute, RaiseTTL: true}, false},
		} {
			member := s.join(c.o, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil }, client.Scope{ID: c.o.MemberID})
			s.AwaitLeader(c.o.MemberID, member)
			answer, err := s.Registry().ListSessions(t.Context(), &controlpb.ListSessionsRequest{Linearizable: true})
			s.must(nil, err)
			own := slices.DeleteFunc(answer.GetSessions(), func(s *controlpb.Session) bool { return s.GetMemberId() != c.o.MemberID })
			if len(own) != 1 {
				t.Fatalf("%s has the sessions %v, want one", c.o.MemberID, own)
			}
			ttl := time.Duration(own[0].GetTtlMs()) * time.Millisecond
			if ttl < c.o.TTL || (ttl > c.o.TTL) != c.raised {
				t.Errorf("%s asked for %v and has %v", c.o.MemberID, c.o.TTL, ttl)
			}
			// What remains of a lease depends on the time since its last renewal, so take the most of many readings.
			var longest time.Duration
			for range 100 {
				for _, held := range member.Held() {
					longest = max(longest, held.Remaining)
				}
				time.Sleep(7 * time.Millisecond)
			}
			if longest == 0 || longest > ttl || c.raised && longest <= c.o.TTL {
				t.Errorf("%s has a lease of %v under a TTL of %v", c.o.MemberID, longest, ttl)
			}
		}
	})
}

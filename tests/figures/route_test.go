//go:build setup

package figures

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// BenchmarkRoute hands a scope back and forth while it is called, and reports the time from the registrar's
// decision, before that is durable, to the first call that the new leader accepted.
func BenchmarkRoute(b *testing.B) {
	const scope = "job/routed"
	c := harness.New(b, harness.Options{Settings: crowdSettings})
	registry := controlpb.NewLeadershipRegistryServiceClient(adminOf(b, c))
	type call struct {
		fence uint64
		after time.Duration
	}
	accepted := make(chan call, 1)
	for i := range 2 {
		var gate route.Gate
		server := httptest.NewServer(gate.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			t, _ := client.TokenOf(r.Context())
			accepted <- call{t.Fence, time.Since(time.Unix(0, t.IssuedAtWall))}
		})))
		defer server.Close()
		m := memberOf(b, c, client.Options{MemberID: fmt.Sprint("member-", i), Address: server.Listener.Addr().String()})
		defer m.Close()
		go func() { _ = m.Run(context.Background(), []client.Scope{{ID: scope, Kind: "job"}}, gate.Serve) }()
	}
	awaitStanding(b, registry, 3+2)
	caller := memberOf(b, c, client.Options{MemberID: "caller"})
	defer caller.Close()
	web := &http.Client{Transport: route.Follow(b.Context(), caller, scope).Transport(scope, nil)}
	next := func() call {
		answer, err := web.Get("http://leader/")
		must(b, err)
		answer.Body.Close()
		return <-accepted
	}
	last, all := next(), []time.Duration{}
	for b.Loop() {
		_, err := registry.Transfer(b.Context(), &controlpb.TransferRequest{Scope: scope})
		must(b, err)
		for before := last.fence; last.fence == before; {
			last = next()
		}
		all = append(all, last.after)
	}
	slices.Sort(all)
	b.ReportMetric(all[len(all)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(all[len(all)*99/100].Seconds()*1000, "p99-ms")
}

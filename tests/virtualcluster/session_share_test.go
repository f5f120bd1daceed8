package virtualcluster_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// largeSession has as many bytes of labels and selectors as a session can have, in few selectors so that it is cheap to apply.
func largeSession() *controlpb.OpenSessionRequest {
	labels := map[string]string{}
	for i := range core.MaxLabels {
		labels[fmt.Sprint("l", i)] = strings.Repeat("x", 240)
	}
	r := &controlpb.OpenSessionRequest{Ttl: durationpb.New(time.Hour), Labels: maps.Clone(labels)}
	delete(r.Labels, "l0")
	for i := range 4 {
		r.Stands = append(r.Stands, &controlpb.Wish{Selector: &controlpb.Selector{Kind: fmt.Sprint("k", i), Labels: labels}})
	}
	return r
}

func TestNoMemberFillsTheSessionTable(t *testing.T) {
	for _, later := range []bool{false, true} {
		virtual.Run(t, fmt.Sprint("candidacies come later: ", later), func(t *testing.T) {
			c := startConfigured(t, func(c *config.Config) { c.Limits.SessionsPerMember = 2000 })
			if got := c.fillSessions("billing", 1400, later); got < 500 || got == 1400 {
				t.Errorf("the first member got %d of 1400 sessions", got)
			}
			if got := c.fillSessions("search", 100, later); got != 100 {
				t.Errorf("the second member got %d of 100 sessions", got)
			}
		})
	}
}

// fillSessions asks all nodes for large sessions at once, and returns how many the member gets.
func (s scenario) fillSessions(member string, count int, standsLater bool) int32 {
	proof := grpc.WithTransportCredentials(credentials.NewTLS(s.ClientTLS(testcluster.Certificate(s.Authority.IssueMember(member)))))
	var nodes []controlpb.LeadershipMemberServiceClient
	for i := range 15 { // a connection carries 100 calls
		conn := must(grpc.NewClient("passthrough:///"+s.Nodes[i%3].Address(), proof, s.DialOption(member)))
		defer conn.Close()
		nodes = append(nodes, controlpb.NewLeadershipMemberServiceClient(conn))
	}
	var opened atomic.Int32
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() {
			node, open := nodes[i%len(nodes)], largeSession()
			var later []*controlpb.Wish
			if standsLater {
				later, open.Stands = open.Stands, nil
			}
			session, err := untilDecided(s.t, node.OpenSession, open)
			for ; err == nil && len(later) > 0; later = later[1:] {
				_, err = untilDecided(s.t, node.Stand, &controlpb.StandRequest{Session: session.GetSession(), Selector: later[0].Selector})
			}
			if err == nil {
				opened.Add(1)
			} else if !strings.Contains(err.Error(), "its share of the session table") {
				s.t.Errorf("%s: %v", member, err)
			}
		})
		if standsLater && i%100 == 99 {
			all.Wait() // or the share would be spread over sessions of which none is complete
		}
	}
	all.Wait()
	return opened.Load()
}

func untilDecided[R, A any](t testing.TB, call func(context.Context, R, ...grpc.CallOption) (A, error), request R) (A, error) {
	for ; ; time.Sleep(backoff.Jitter(time.Second)) {
		if answer, err := call(t.Context(), request); client.Reason(err) != string(core.CodeOverloaded) {
			return answer, err
		}
	}
}

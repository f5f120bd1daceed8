package client

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// A member is told of all that it leads, however much that is: else the registry would count
// the scopes as led, and nobody would act in them.
func TestAMemberIsToldOfAllThatItLeads(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const scopes = 3000
		r := newRegistry(t)
		labels := map[string]string{}
		for k := range core.MaxLabels {
			labels[fmt.Sprint("note-", k)] = strings.Repeat("x", core.MaxLabelValue)
		}
		for i := 0; i < scopes; i += 100 {
			d := &logpb.DeclareScopes{}
			for j := range 100 {
				d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprintf("job-%05d", i+j), Labels: labels})
			}
			if result := r.apply(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}); result.Code != "" {
				t.Fatal(result)
			}
		}
		c := newClient(t, "alice", []*node{r.serve()}, func(o *Options) { o.TTL = time.Minute })
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			ended <- c.Run(ctx, []Scope{{Kind: core.KindCustom}}, func(ctx context.Context, _ Token) error {
				<-ctx.Done()
				return nil
			})
		}()
		poll.Within(t, time.Minute, "every scope being led", func() bool { return len(c.Held()) == scopes })
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		poll.Within(t, time.Minute, "every scope being given up", func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.g.Tokens()) == 0
		})
	})
}

package supervisor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// stubborn simulates a command that ignores SIGTERM and takes a while to die after SIGKILL.
func stubborn(dying time.Duration) *child {
	reports := make(chan report)
	k := &child{orders: make(chan order, 64), reports: reports, dead: make(chan struct{})}
	k.kill = sync.OnceFunc(func() {
		time.AfterFunc(dying, func() {
			close(reports)
			close(k.dead)
		})
	})
	return k
}

// Whichever operator command ends a leadership, the command is killed at the deadline, and it is dead before the
// registry frees the scope.
func TestAnOperatorsDeadlineKillsTheCommandFirst(t *testing.T) {
	const scope, ttl, dying, slack = "backup", 20 * time.Second, 700 * time.Millisecond, 500 * time.Millisecond
	type registry = controlpb.LeadershipRegistryServiceClient
	requests := map[string]func(context.Context, registry, *durationpb.Duration) error{
		"transfer": func(ctx context.Context, r registry, within *durationpb.Duration) error {
			_, err := r.Transfer(ctx, &controlpb.TransferRequest{Scope: scope, Within: within})
			return err
		},
		"drain": func(ctx context.Context, r registry, within *durationpb.Duration) error {
			_, err := r.Cordon(ctx, &controlpb.CordonRequest{MemberId: "first", Drain: true, Within: within})
			return err
		},
		"retire": func(ctx context.Context, r registry, within *durationpb.Duration) error {
			_, err := r.RetireScopes(ctx, &controlpb.RetireScopesRequest{Scopes: []string{scope}, Within: within})
			return err
		},
	}
	for name, request := range requests {
		// A deadline of 0 is an eviction. An earlier request without a deadline has already ended the context.
		for _, c := range []struct {
			earlier bool
			within  time.Duration
		}{{false, 0}, {false, time.Second}, {true, 0}} {
			t.Run(fmt.Sprintf("%s %+v", name, c), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cluster, command := leadershiptest.Start(t, leadershiptest.Options{}), stubborn(dying)
					first := cluster.Member(client.Options{MemberID: "first", TTL: ttl, Grace: time.Minute + ttl})
					job := &Job{Client: first, Work: client.Job{Scope: client.Scope{ID: scope}}, TTL: ttl, Margin: ttl / 10, Grace: ttl / 5, StopWithin: time.Minute,
						Note: func(string) {}, start: func(Command, schedule) (*child, error) { return command, nil }}
					ended := make(chan error, 1)
					go func() { _, err := job.Run(t.Context()); ended <- err }()
					held := cluster.AwaitLeader(scope, first)
					second := cluster.Member(client.Options{MemberID: "second"})
					go func() {
						_ = second.Run(t.Context(), []client.Scope{{ID: scope}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
					}()
					time.Sleep(time.Second) // virtual time
					if c.earlier {
						if err := request(t.Context(), cluster.Registry(), nil); err != nil {
							t.Fatal(err)
						}
						time.Sleep(time.Second)
					}
					asked := time.Now()
					if err := request(t.Context(), cluster.Registry(), durationpb.New(c.within)); err != nil {
						t.Fatal(err)
					}
					for leads(t, cluster, held) {
						time.Sleep(10 * time.Millisecond)
					}
					select {
					case <-command.dead:
					default:
						t.Error("the scope was freed while the command was alive")
					}
					if took := time.Since(asked); took < c.within+dying || took > c.within+dying+slack {
						t.Errorf("the scope was freed after %v, want just over %v", took, c.within+dying)
					}
					if err := <-ended; !errors.Is(err, ErrLost) {
						t.Errorf("the job ended with %v", err)
					}
				})
			})
		}
	}
}

// leads reports whether the registry still shows this leadership.
func leads(t *testing.T, cluster *leadershiptest.Cluster, held client.Token) bool {
	t.Helper()
	all, err := cluster.Registry().ListLeaders(t.Context(), &controlpb.ListLeadersRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return len(all.GetTokens()) == 1 && uint64(all.GetTokens()[0].GetFenceToken()) == held.Fence
}

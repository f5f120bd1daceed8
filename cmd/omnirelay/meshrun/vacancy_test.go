package meshrun

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/internal/system/runenv"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// exitingWith is a machine whose commands exit at once with this code.
type exitingWith int

func (exitingWith) Boottime() int64                               { return time.Now().UnixNano() }
func (e exitingWith) Start([]string, int64, int64) runenv.Command { return e }
func (exitingWith) Extend(int64, int64)                           {}
func (exitingWith) Stop()                                         {}
func (exitingWith) Kill()                                         {}
func (e exitingWith) Wait(func()) (int, bool)                     { return int(e), true }

// An ending leads a scope once. Its error does not matter here.
type ending func(context.Context, *client.Client, client.Scope) error

func commandExits(code int, key string) ending {
	return func(ctx context.Context, c *client.Client, scope client.Scope) error {
		r := &Run{Job: client.Job{Scope: scope, Key: key}, Note: func(string) {}}
		return r.Supervise(runenv.With(ctx, exitingWith(code)), c, supervisor.Command{}, nil, nil)
	}
}

// serviceDoes stops the service shortly after f has begun, before a back-off can end.
func serviceDoes(f func(context.Context) error) ending {
	return func(ctx context.Context, c *client.Client, scope client.Scope) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		return c.Run(ctx, []client.Scope{scope}, func(ctx context.Context, _ client.Token) error {
			time.AfterFunc(time.Microsecond, stop)
			return f(ctx)
		})
	}
}

func TestOnlyAServiceThatFailsByItselfLeavesAnOutage(t *testing.T) {
	broken := errors.New("broken")
	endings := map[string]struct {
		end  ending
		idle bool
	}{
		"exit-0":  {commandExits(0, ""), true},
		"exit-1":  {commandExits(1, ""), false},
		"job":     {commandExits(1, "key"), true},
		"returns": {serviceDoes(func(context.Context) error { return nil }), true},
		"fails":   {serviceDoes(func(context.Context) error { return broken }), false},
		"aborts":  {serviceDoes(func(context.Context) error { runtime.Goexit(); return nil }), false},
		"stopped": {serviceDoes(func(ctx context.Context) error { <-ctx.Done(); return broken }), true},
		"stalls":  {serviceDoes(func(ctx context.Context) error { defer time.Sleep(time.Second); return client.Progress(ctx, 1) }), false},
		"lock": {func(ctx context.Context, c *client.Client, scope client.Scope) error {
			return c.Lock(ctx, scope, func(context.Context, client.Token) error { return broken })
		}, true},
	}
	for _, mode := range []string{"cluster", "direct"} {
		virtual.Run(t, mode, func(t *testing.T) {
			member := membersOf(t, mode)
			for id, e := range endings {
				c := member(client.Options{MemberID: id, TTL: DefaultTTL})
				t.Log(id, e.end(t.Context(), c, client.Scope{ID: id}), c.Close())
			}
			reader := controlpb.NewLeadershipRegistryServiceClient(member(client.Options{MemberID: "reader"}))
			list, err := reader.ListScopes(t.Context(), &controlpb.ListScopesRequest{Linearizable: true})
			if len(list.GetScopes()) != len(endings) {
				t.Fatal(list, err)
			}
			for _, sc := range list.GetScopes() {
				if want := endings[sc.GetId()].idle; sc.GetIdle() != want {
					t.Errorf("got {%v}, want idle to be %t", sc, want)
				}
			}
		})
	}
}

// A client campaigns for its first lock, and takes the next with one request.
func TestALostLockIsAnOutageForAnHour(t *testing.T) {
	for _, mode := range []string{"cluster", "direct"} {
		virtual.Run(t, mode, func(t *testing.T) {
			if mode == "cluster" && testing.Short() {
				t.Skip("make test-large runs it")
			}
			member := membersOf(t, mode)
			c := member(client.Options{MemberID: "holder"})
			for _, id := range []string{"campaigned", "taken"} {
				if err := c.Lock(t.Context(), client.Scope{ID: id}, func(ctx context.Context, _ client.Token) error { client.ReportLapse(ctx); return nil }); err != nil {
					t.Fatal(err)
				}
			}
			_ = c.Close()
			for _, want := range []uint32{2, 0} {
				time.Sleep(31 * time.Minute) // virtual time
				reader := member(client.Options{MemberID: "reader"})
				status, err := controlpb.NewLeadershipMeshServiceClient(reader).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
				if _ = reader.Close(); err != nil || status.GetVacantScopes() != want {
					t.Errorf("%d scopes lack a leader, want %d: %v", status.GetVacantScopes(), want, err)
				}
			}
		})
	}
}

func membersOf(t *testing.T, mode string) func(client.Options) *client.Client {
	if mode == "cluster" {
		return leadershiptest.Start(t, leadershiptest.Options{}).Member
	}
	return leadershiptest.NewMemory(t).Member
}

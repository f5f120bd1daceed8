package virtualcluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// warnings collects what a client logs at the level of a warning or above.
type warnings struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (w *warnings) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(p)
}

func (w *warnings) options(member string) client.Options {
	return client.Options{MemberID: member, Logger: slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))}
}

func (w *warnings) want(t *testing.T, part string, times int) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if n := strings.Count(w.text.String(), part); n != times {
		t.Errorf("%s was logged %d times, want %d:\n%s", part, n, times, &w.text)
	}
}

func TestALostLeaseIsLoggedOnceAndAHandoverIsNot(t *testing.T) {
	for name, c := range map[string]struct {
		end   func(s scenario)
		times int
	}{
		"partition":  {func(s scenario) { s.Cut("alice") }, 1},
		"suspension": {func(s scenario) { s.Suspend("alice", time.Minute) }, 1},
		"eviction":   {func(s scenario) { s.ask(&controlpb.TransferRequest{Scope: "billing", Within: durationpb.New(0)}) }, 1},
		"handover":   {func(s scenario) { s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "bob"}) }, 0},
	} {
		for _, stopsIn := range []time.Duration{0, 5 * time.Second} {
			t.Run(fmt.Sprint(name, " ", stopsIn), func(t *testing.T) {
				play(t, func(t *testing.T, s scenario) {
					var logged warnings
					s.AwaitLeader("billing", s.join(logged.options("alice"), s.stopsIn(stopsIn), billingScope))
					bob := s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), billingScope)
					c.end(s)
					s.AwaitLeader("billing", bob)
					time.Sleep(10 * time.Second)
					logged.want(t, `msg="lost the lease" scope=billing`, c.times)
				})
			})
		}
	}
}

func TestRunHidesOnlyTheOrderToStop(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		var logged warnings
		alice := s.join(logged.options("alice"), func(ctx context.Context, token client.Token) error {
			<-ctx.Done()
			return map[string]error{"a": ctx.Err(), "b": fmt.Errorf("stopped: %w", context.Cause(ctx)), "c": errors.New("disk full")}[token.Scope]
		}, client.Scope{ID: "a"}, client.Scope{ID: "b"}, client.Scope{ID: "c"})
		s.must(nil, alice.Close())
		logged.want(t, "the leader's function failed", 1)
		logged.want(t, "disk full", 1)
	})
}

package direct_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func (m mesh) evict() {
	if _, err := m.operator.Transfer(m.Context(), &controlpb.TransferRequest{Scope: "work", Within: durationpb.New(0)}); err != nil {
		m.Fatal(err)
	}
}

// Each function returns nil. It gets the caller's context and its own, and calls stop, which returns after the stop has arrived.
func TestARunThatWasToldToStopHasNotSucceeded(t *testing.T) {
	const byCaller, byTransfer, byTimeLimit = "its caller", "a transfer", "its time limit"
	causes := map[string]error{byCaller: context.Canceled, byTransfer: client.ErrHandOver, byTimeLimit: client.ErrRunTooLong}
	for name, c := range map[string]struct {
		f                     func(own context.Context, stop func())
		completes, unlessByIt bool // unlessByIt: a stop by the caller fails it
	}{
		"waits for Done": {f: func(own context.Context, stop func()) { stop(); <-own.Done() }},
		"asks Err":       {f: func(own context.Context, stop func()) { stop(); _ = own.Err() }},
		"asks Cause":     {f: func(own context.Context, stop func()) { stop(); _ = context.Cause(own) }},
		"derives a context": {f: func(own context.Context, stop func()) {
			derived, cancel := context.WithTimeout(own, time.Hour)
			defer cancel()
			stop()
			<-derived.Done()
		}},
		"never looks":      {f: func(_ context.Context, stop func()) { stop() }, completes: true, unlessByIt: true},
		"looks only early": {f: func(own context.Context, stop func()) { _ = own.Err(); stop() }, completes: true, unlessByIt: true},
		"finishes anyway":  {f: func(own context.Context, stop func()) { stop(); <-own.Done(); client.MarkFinished(own) }, completes: true},
	} {
		for by, cause := range causes {
			inBothModes(t, "a function that "+name+", stopped by "+by, func(m mesh) {
				member, job := m.member(client.Options{MemberID: "a"}), client.Job{Scope: client.Scope{ID: "work"}, Key: "k"}
				ctx, cancel := context.WithCancel(m.Context())
				defer cancel()
				if by == byTimeLimit {
					job.MaxRunTime = time.Second
				}
				ran, err := member.RunJob(ctx, job, func(own context.Context, _ client.Token) error {
					c.f(own, func() {
						map[string]func(){byCaller: cancel, byTransfer: m.transfer, byTimeLimit: func() {}}[by]()
						<-time.After(10 * time.Second)
					})
					return nil
				})
				want := cause
				if c.completes && (!c.unlessByIt || by != byCaller) {
					want = nil
				}
				if !ran || !errors.Is(err, want) {
					m.Errorf("got %t and %v, want true and %v", ran, err, want)
				}
				again, err := member.Once(m.Context(), job.Scope, job.Key, func(context.Context, client.Token) error { return nil })
				if again != (want != nil) || err != nil {
					m.Errorf("the next call ran the key: %t, with the error %v", again, err)
				}
			})
		}
	}
}

func TestARunThatHasLearnedOfItsEvictionHasNotSucceeded(t *testing.T) {
	for name, leads := range map[string]func(context.Context, *client.Client) bool{
		"Leading": func(ctx context.Context, _ *client.Client) bool { return client.Leading(ctx) == nil },
		"Lapsing": func(ctx context.Context, _ *client.Client) bool { return !client.Lapsing(ctx) },
		"Holds":   func(_ context.Context, c *client.Client) bool { _, holds := c.Holds("work"); return holds },
	} {
		inBothModes(t, name, func(m mesh) {
			c := m.member(client.Options{MemberID: "a"})
			_, err := c.Once(m.Context(), client.Scope{ID: "work"}, "k", func(ctx context.Context, _ client.Token) error {
				for m.evict(); leads(ctx, c); {
					<-time.After(time.Second)
				}
				return nil
			})
			if !errors.Is(err, client.ErrTaken) {
				m.Errorf("got %v, want ErrTaken", err)
			}
		})
	}
}

func TestMarkFinishedDoesNotHideAnError(t *testing.T) {
	inBothModes(t, "an error", func(m mesh) {
		c, failure := m.member(client.Options{MemberID: "a"}), errors.New("failed")
		for range 2 {
			ran, err := c.Once(m.Context(), client.Scope{ID: "work"}, "k", func(ctx context.Context, _ client.Token) error {
				client.MarkFinished(ctx)
				return failure
			})
			if !ran || !errors.Is(err, failure) {
				m.Errorf("got %t and %v", ran, err)
			}
		}
	})
}

func TestALockFailsOnlyIfItsLeaseWasLost(t *testing.T) {
	for name, c := range map[string]struct {
		grace  time.Duration
		during func(m mesh, cancel func())
		want   error
	}{
		"a requested handover":        {during: func(m mesh, _ func()) { m.transfer() }},
		"a cancellation":              {during: func(_ mesh, cancel func()) { cancel() }},
		"an eviction":                 {during: func(m mesh, _ func()) { m.evict() }, want: client.ErrTaken},
		"a handover, then eviction":   {during: func(m mesh, _ func()) { m.transfer(); <-time.After(5 * time.Second); m.evict() }, want: client.ErrTaken},
		"a handover beyond the limit": {grace: time.Second, during: func(m mesh, _ func()) { m.transfer() }, want: client.ErrNotLeading},
	} {
		inBothModes(t, name, func(m mesh) {
			ctx, cancel := context.WithCancel(m.Context())
			defer cancel()
			err := m.member(client.Options{MemberID: "a", Grace: c.grace}).Lock(ctx, client.Scope{ID: "work"}, func(context.Context, client.Token) error {
				c.during(m, cancel)
				<-time.After(10 * time.Second)
				return nil
			})
			if !errors.Is(err, c.want) {
				m.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

// The function returns before any timer can tell the client.
func TestALockFailsAfterAPauseBeyondItsLease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{})
		err := cluster.Member(client.Options{MemberID: "a"}).Lock(t.Context(), client.Scope{ID: "work"}, func(context.Context, client.Token) error {
			cluster.Suspend("a", time.Minute)
			return nil
		})
		if !errors.Is(err, client.ErrLeaseLapsed) || !errors.Is(err, client.ErrNotLeading) {
			t.Errorf("got %v, want ErrLeaseLapsed and ErrNotLeading", err)
		}
	})
}

package direct_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The count includes renewals, and the publication after the last call.
func TestJobsAndLocksShareTransactions(t *testing.T) {
	for name, call := range map[string]func(context.Context, process, client.Scope) error{
		"jobs": func(ctx context.Context, p process, s client.Scope) error {
			_, err := p.Once(ctx, s, "k", nothing)
			return err
		},
		"locks": func(ctx context.Context, p process, s client.Scope) error { return p.Lock(ctx, s, nothing) },
	} {
		for _, c := range []struct{ atOnce, most int }{{1, 250}, {100, 25}} {
			withFleet(t, func(f *fleet) {
				var m meter
				p := f.metered(&m)
				if err := call(f.Context(), p, client.Scope{ID: "first"}); err != nil {
					f.Fatal(err)
				}
				m.transactions.Store(0)
				for caller := range c.atOnce {
					f.tasks.Go(func() {
						for n := range 100 / c.atOnce {
							if err := call(f.Context(), p, client.Scope{ID: fmt.Sprint("s/", caller, "/", n)}); err != nil {
								f.Error(err)
							}
						}
					})
				}
				f.tasks.Wait()
				<-time.After(time.Second / 2)
				got := int(m.transactions.Load())
				if f.Logf("100 %s, %d at once, took %d transactions", name, c.atOnce, got); got > c.most {
					f.Errorf("want at most %d", c.most)
				}
			})
		}
	}
}

// The SQL guard learns of a leader from the publication.
func TestAnElectionIsPublishedSoonWhateverElseTheCopyAppends(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 20 * time.Millisecond} {
		for _, callers := range []int{1, 10} {
			withFleet(t, func(f *fleet) {
				p := f.start(client.Options{}, "", roundTrip, 0)
				check := func(_ context.Context, token client.Token) error {
					<-time.After(20*time.Millisecond + 3*roundTrip)
					reader := store.Client{Cluster: store.DirectCluster}
					for _, r := range reader.Do(f.Backup(), &store.Call{Trail: &store.Trail{Limit: 1000}}).Records {
						if r.Fence == token.Fence {
							return nil
						}
					}
					return errors.New("the election has not been published")
				}
				for caller := range callers {
					f.tasks.Go(func() {
						<-time.After(time.Duration(caller) * 3 * time.Millisecond)
						for n := range 10 {
							if _, err := p.Once(f.Context(), client.Scope{ID: fmt.Sprint("s/", caller)}, fmt.Sprint(n), check); err != nil {
								f.Errorf("%d callers at %v: %v", callers, roundTrip, err)
							}
						}
					})
				}
				f.tasks.Wait()
			})
		}
	}
}

// This store sends no notifications, so each copy begins with an outdated registry.
func TestAJobIsNotDecidedFromAnOutdatedRegistry(t *testing.T) {
	withDatabase(t, func(d *database) {
		a, _ := d.open(client.Options{})
		b, _ := d.open(client.Options{})
		try := client.Scope{ID: "job", NoWait: true}
		_, err := a.Once(d.Context(), try, "first", func(context.Context, client.Token) error {
			if _, err := b.Once(d.Context(), try, "second", nothing); !errors.Is(err, client.ErrBusy) {
				d.Errorf("during the run: %v", err)
			}
			return nil
		})
		ran, laterErr := b.Once(d.Context(), try, "second", nothing)
		again, lastErr := a.Once(d.Context(), try, "second", nothing)
		if err := errors.Join(err, laterErr, lastErr); err != nil || !ran || again {
			d.Errorf("ran %v, and again %v: %v", ran, again, err)
		}
	})
}

func TestACallerThatMustNotWaitFailsAtTheLimitOnSessions(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p := f.near(client.Options{})
		for range core.MaxDirectSessions {
			open := &controlpb.OpenSessionRequest{MemberId: "app", Ttl: durationpb.New(time.Minute), Stands: []*controlpb.Wish{{Selector: &controlpb.Selector{Id: "work"}}}}
			if _, err := controlpb.NewLeadershipMemberServiceClient(p.Client).OpenSession(f.Context(), open); err != nil {
				f.Fatal(err)
			}
		}
		try := client.Scope{ID: "free", NoWait: true}
		_, jobErr := p.RunJob(f.Context(), client.Job{Scope: try, Key: "k", FailAtLimit: true}, nothing)
		for _, err := range []error{jobErr, p.Lock(f.Context(), try, nothing)} {
			if err == nil || core.AsRefusal(err).Code != core.CodeLimit {
				f.Errorf("got %v, want the limit", err)
			}
		}
	})
}

func TestAWaiterIsNotToldOfEveryShortRun(t *testing.T) {
	withFleet(t, func(f *fleet) {
		_, first := f.holdKey("first")
		for n := range 10 {
			p := f.near(client.Options{})
			f.tasks.Go(func() {
				_, _ = p.Once(f.Context(), client.Scope{ID: "job", Priority: 1}, fmt.Sprint(n), func(context.Context, client.Token) error {
					<-time.After(20 * time.Millisecond)
					return nil
				})
			})
		}
		waiter := controlpb.NewLeadershipRunServiceClient(f.near(client.Options{}).Client)
		time.AfterFunc(time.Second/10, func() { close(first.finish) })
		answer, err := waiter.TakeRun(f.Context(), &controlpb.TakeRunRequest{
			RequestId: "r", CallId: "c", Scope: "job", Key: "last", Wait: durationpb.New(4 * time.Second),
			Open: &controlpb.OpenSessionRequest{MemberId: "app", Ttl: durationpb.New(4 * time.Second)},
		})
		if answer.GetNext() != "take" {
			f.Errorf("the first answer is %v, %v", answer, err)
		}
	})
}

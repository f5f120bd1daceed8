package direct_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

// openSlowly starts omnirelay run with a short timeout. load stands for the CPU time that the first fetch's data needs.
func (f *fleet) openSlowly(ctx context.Context, load func()) (*client.Client, error) {
	f.near(client.Options{}).exit()
	run, load := &meshrun.Run{Job: onlyOnce, Timeout: 100 * time.Millisecond, Note: func(string) {}}, sync.OnceFunc(load)
	o := run.Member(client.Options{MemberID: "app", Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness})
	return run.OpenStore(ctx, direct.Options{
		Store: "memory", Open: f.Link(time.Millisecond).Open, Member: o, OnStoreCall: func(*store.Call, *store.Reply, time.Duration) { load() },
	}, direct.Start)
}

func TestLoadingIsNotSilence(t *testing.T) {
	withFleet(t, func(f *fleet) {
		c, err := f.openSlowly(f.Context(), func() { <-time.After(2 * time.Second); f.Set(memstore.Silent) })
		if err != nil {
			f.Fatal(err)
		}
		defer c.Close()
		loaded := time.Now()
		if c.AwaitSilence(f.Context(), time.Minute); time.Since(loaded) != overtime.Silence {
			f.Errorf("the store counted as silent %v after the loading, want %v", time.Since(loaded), overtime.Silence)
		}
	})
}

func TestACancellationOrTheLimitEndsAStartThatIsLoading(t *testing.T) {
	for patience, want := range map[time.Duration]int{time.Second: 143, time.Minute: meshrun.ExitUnavailable} {
		withFleet(t, func(f *fleet) {
			_, err := f.openSlowly(f.limited(patience), func() { <-time.After(4 * time.Second) })
			if exit, ok := err.(*meshrun.Exit); !ok || exit.Code != want {
				f.Errorf("with a context of %v: %v, want exit code %d", patience, err, want)
			}
		})
	}
}

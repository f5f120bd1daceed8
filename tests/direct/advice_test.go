package direct_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// commandLog keeps the latest line that suggests a command.
type commandLog struct{ line atomic.Pointer[string] }

func (l *commandLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), " command=") {
		l.line.Store(new(string(line)))
	}
	return len(line), nil
}

func TestTheLoggedEvictionNamesTheStoreWithoutItsPassword(t *testing.T) {
	withDatabase(t, func(d *database) {
		var log commandLog
		o := client.Options{MemberID: "app", Registry: "shop", Clock: virtualClock{}, Logger: slog.New(slog.NewTextHandler(&log, nil)), Witness: client.NoWitness}
		c, err := direct.OpenURL(d.Context(), "memory", func(ctx context.Context, _ stores.DirectOptions) (*stores.Log, error) {
			return stores.Open(ctx, &connection{database: d}, store.DirectCluster)
		}, "postgres://app:hunter2@db/app", o)
		if err != nil {
			d.Fatal(err)
		}
		d.Cleanup(func() { _ = c.Close() })
		ctx, stop := context.WithCancel(d.Context())
		go calls["a service"](ctx, c, func(context.Context, client.Token) error { stop(); <-d.Context().Done(); return nil })
		<-time.After(30 * time.Second)
		poll.Until(d, "the message", func() bool { return log.line.Load() != nil })
		want := `command="omnirelay mesh leaders evict --scope work --store postgres://app@db/app --registry shop"`
		if got := *log.line.Load(); !strings.Contains(got, want) {
			d.Errorf("got %s, want %s", got, want)
		}
	})
}

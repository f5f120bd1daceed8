package swarm

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

// storeBackend makes every process a copy in direct mode.
type storeBackend struct {
	w            *world
	store        *memstore.Store
	transactions atomic.Int64
}

// countedLink counts the transactions of a process.
type countedLink struct {
	*memstore.Link
	count *atomic.Int64
}

func (l countedLink) Open(ctx context.Context, _ *slog.Logger) (*stores.Log, error) {
	return stores.Open(ctx, l, store.DirectCluster)
}

func (l countedLink) Look(ctx context.Context, r store.Range) (store.Sight, error) {
	l.count.Add(1)
	return l.Link.Look(ctx, r)
}

func (l countedLink) Change(ctx context.Context, c *store.Change) (uint64, error) {
	l.count.Add(1)
	return l.Link.Change(ctx, c)
}

func newStoreBackend(w *world) backend {
	return &storeBackend{w: w, store: memstore.New(!w.has(withPooler))}
}

func (b *storeBackend) attach(p *proc) {
	link := countedLink{b.store.Link(p.roundTrip), &b.transactions}
	p.connect = func(o client.Options) (*client.Client, error) {
		return direct.Open(p.ctx, "memory", func(ctx context.Context, d stores.DirectOptions) (*stores.Log, error) {
			return link.Open(ctx, d.Logger)
		}, "", o)
	}
	p.meshRun = func(run *meshrun.Run, o client.Options) (*client.Client, error) {
		return run.OpenStore(p.ctx, direct.Options{Store: "memory", Open: link.Open, Member: o}, direct.Start)
	}
	p.sever = func(cut bool) {
		if cut {
			link.Set(memstore.Silent)
		} else {
			link.Set(memstore.Up)
		}
	}
}

func (b *storeBackend) disturb(r *rand.Rand, kind feature) {
	w := b.w
	var t trouble
	var data *store.Memory
	lasts := within(r, w.ttl/2, oneOf(r, 2*w.ttl, 15*time.Second))
	switch kind {
	case withBlips, withQuickRestarts:
		t.brief, lasts = true, upTo(r, w.ttl/8)
	case withLostWrites:
		from := w.now()
		data = b.store.Backup()
		time.Sleep(upTo(r, oneOf(r, 300*time.Millisecond, 6*time.Second)))
		t.lost, lasts = &span{max(from, 1), w.now()}, upTo(r, lasts)
	case withEmptyStore:
		data, t.lost, lasts = &store.Memory{}, &span{0, w.now()}, upTo(r, lasts)
	}
	defer w.disturbs(t, "the store is away (%s)", kind)()
	b.store.Set(oneOf(r, memstore.Refusing, memstore.Silent))
	if kind != withBlips && kind != withOutages {
		b.store.Restart(data)
	}
	time.Sleep(lasts)
	b.store.Set(memstore.Up)
}

func (b *storeBackend) stayAway(d time.Duration) {
	b.store.Set(memstore.Refusing)
	time.Sleep(d)
	b.store.Set(memstore.Up)
}

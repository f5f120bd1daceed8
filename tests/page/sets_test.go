//go:build setup

package page_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// No event says that a shard has been opened, so the page must find that out by itself.
func TestThePageSummarizesALargeSetAndMarksUnopenedShards(t *testing.T) {
	dev := harness.StartDev(t, "--nodes", "1")
	t.Setenv(client.ClusterVariable, dev.Manifest)
	c, err := client.New(client.Options{Process: "web", Address: "web.invalid:80", TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for ids := range slices.Chunk(shardIDs(10_000), 1000) {
		if out, err := harness.Omnirelay(append([]string{"mesh", "scopes", "declare"}, ids...)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %.1000s", err, out)
		}
	}
	set, err := shards.Open(t.Context(), c, "orders", 10_000)
	if err != nil {
		t.Fatal(err)
	}
	b := open(t, dev)
	b.await("the outage first", text("#set-lines")+`.startsWith('orders: 0 of 10,000 shards open, 10,000 vacant')`)
	b.await("its cause", text("#troubles")+`.includes('orders: 10,000 of 10,000 shards have no candidate')`)

	loading, loaded := context.WithCancel(t.Context())
	defer loaded()
	gained := func(_ context.Context, shard int, _ client.Token) error {
		if shard == 9999 {
			<-loading.Done()
		}
		return nil
	}
	go func() { _ = set.Run(t.Context(), shards.Callbacks{Gained: gained}) }() // until Close
	const marked = `[...document.querySelectorAll('#map .unopened')].map(cell => cell.dataset.shard).join()`
	b.await("the other shards open", text("#set-lines")+`.includes('orders: 9,999 of 10,000 shards open')`)
	b.await("the last shard marked", marked+` === 'shard/orders/9999'`)
	b.do(chromedp.Click(chromedp.CSS(`[value=unopened]`)))
	b.await("its row", `/^shard.orders.9999\s+member-1.web, not open yet/.test(`+text("#body")+`.trim())`)
	b.picture("sets")
	loaded()
	b.await("no mark", marked+` === '' && `+text("#set-lines")+`.includes('orders: 10,000 of 10,000 shards open')`)
}

func shardIDs(n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprintf("shard/orders/%04d", i))
	}
	return ids
}

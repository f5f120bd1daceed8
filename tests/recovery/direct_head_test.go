//go:build setup

package recovery_test

import (
	"context"
	"log/slog"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// After lost writes, a copy can remember a head that has the version of the store's, and another content.
func TestDirectComparesTheWholeHead(t *testing.T) {
	forEachDirectStore(t, func(d *directStore) {
		c, err := d.sdk(d.Context(), d.url, client.Options{Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness})
		must(d, err)
		must(d, c.Lock(d.Context(), client.Scope{ID: "work"}, func(context.Context, client.Token) error { return nil }))
		must(d, c.Close())
		log, err := d.driver(d.Context(), stores.DirectOptions{URL: d.url})
		must(d, err)
		defer func() { _ = log.Close() }()

		known := log.Do(d.Context(), &store.Call{Confirm: &store.Confirm{}})
		lost, head := *known.Head, &store.Head{}
		must(d, proto.Unmarshal(lost.Head, head))
		head.Lead.Chain[0]++
		lost.Head, err = proto.Marshal(head)
		must(d, err)
		publish := &store.Publish{Term: head.Lead.Term, After: known.Published, Index: 1, Records: []*core.Record{{Seq: known.Published + 1, Hash: []byte{1}}}}
		for i, step := range []struct {
			head *store.Sight
			want store.Status
		}{{&lost, store.Refused}, {known.Head, store.OK}, {known.Head, store.Refused}} {
			if r := log.Do(d.Context(), &store.Call{Publish: publish, Head: step.head}); r.Status != step.want {
				d.Errorf("call %d has status %d (%s), want %d", i, r.Status, r.Text, step.want)
			}
		}
	})
}

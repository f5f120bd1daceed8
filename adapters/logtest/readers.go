//go:build unix

package logtest

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// readers: while the log grows, changes hands and is trimmed, readers at any place see no gap, every
// append whole, and each snapshot as it was made. Some share the open log with the writer.
func readers(b *bench) {
	h := &history{writer: registrar(b.client(), 1), chains: map[uint64][]byte{}, whole: map[uint64]bool{}, sizes: map[uint64]int{}}
	h.note(h.lead)
	identity := h.identity
	others := []func(context.Context){func(ctx context.Context) {
		for ctx.Err() == nil {
			h.must(&store.Call{Attest: &store.Attest{Identity: identity, Node: 1}})
			h.must(&store.Call{Trail: &store.Trail{Limit: 10}})
		}
	}}
	for _, r := range []struct {
		client   *client
		maxBytes int
		anew     bool // from the beginning, again and again
	}{{b.client(), core.MaxFetchBytes, false}, {h.client, 300, false}, {b.client(), core.MaxFetchBytes, true}, {h.client, 100, true}} {
		others = append(others, func(ctx context.Context) { h.follow(ctx, r.client, r.maxBytes, r.anew) })
	}
	b.during(func(ctx context.Context) { h.make(ctx, b.rng()) }, others...)
	for range 3 {
		h.grow(false)
	}
	h.check(h.log())
	h.checkpoint(1000, 0)
	if r := h.log(); len(r.entries) > 0 || r.last.First != h.lead.Last+1 || r.snapshot.GetIndex() != h.lead.Last {
		failf("trimmed to its end, the log holds %d entries, the first would be %d, and a snapshot of %d", len(r.entries), r.last.First, r.snapshot.GetIndex())
	}
}

// history is what the writer of a log knows of it. It is noted before anybody can see it.
type history struct {
	*writer
	mu     sync.Mutex
	chains map[uint64][]byte // by index
	whole  map[uint64]bool   // where an append ends
	sizes  map[uint64]int    // of snapshots
}

func (h *history) note(lead *store.Lead, entries ...*store.Entry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range entries {
		h.chains[e.Index] = e.Chain
	}
	h.chains[lead.Last], h.whole[lead.Last] = lead.Chain, true
}

func (h *history) grow(takeOver bool) {
	size := int(h.lead.Last*37%500) + 1
	a := h.compose(takeOver, string(pattern(h.lead.Last+1, size)), string(pattern(h.lead.Last+2, size)))
	h.note(a.Lead, a.Entries...)
	h.append(a)
}

// make writes the log; one snapshot in ten is large.
func (h *history) make(ctx context.Context, rng *rand.Rand) {
	published := uint64(0)
	for i := 0; i < scale(40) && ctx.Err() == nil; i++ {
		for n := range 4 {
			h.grow(n == 3 && i%5 == 0)
			h.saw(h.must(&store.Call{Confirm: &store.Confirm{Term: h.lead.Term, Beat: true}}))
		}
		h.must(&store.Call{Publish: &store.Publish{Term: h.lead.Term, After: published, Records: h.records(published+1, 3)}})
		published += 3
		size := rng.IntN(100_000)
		if i%10 == 5 {
			size = largeSnapshot()
		}
		h.checkpoint(size, uint64(rng.IntN(10)))
	}
}

// checkpoint makes a snapshot of the end of the log and keeps some entries before it.
func (h *history) checkpoint(size int, keep uint64) {
	at := h.lead.Last
	h.mu.Lock()
	h.sizes[at] = size
	h.mu.Unlock()
	snap := &store.Snapshot{Index: at, Term: h.lead.Term, Chain: h.lead.Chain, Data: pattern(at, size)}
	h.must(&store.Call{Timeout: bulkTimeout, Checkpoint: &store.Checkpoint{Term: h.lead.Term, Snapshot: snap, TrimTo: at - min(at, keep)}})
}

// follow reads until ctx has ended and the end of the log is reached.
func (h *history) follow(ctx context.Context, c *client, maxBytes int, anew bool) {
	r, snapshots := &reader{client: c}, 0
	for {
		over := ctx.Err() != nil
		more := r.read(maxBytes)
		h.check(r)
		if r.last.Snapshot != nil {
			snapshots++
		}
		if !more && anew {
			r = &reader{client: c}
		}
		if !more && over {
			break
		}
	}
	if anew && snapshots == 0 {
		failf("no fetch from the beginning came upon a snapshot")
	}
}

// check compares a reader with what was written.
func (h *history) check(r *reader) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !bytes.Equal(r.chain, h.chains[r.after]) {
		failf("the chain at %d is not the one written", r.after)
	}
	if !h.whole[r.last.Lead.Last] {
		failf("the log was seen to end at %d, in the midst of an append", r.last.Lead.Last)
	}
	if s := r.last.Snapshot; s != nil && !bytes.Equal(s.Data, pattern(s.Index, h.sizes[s.Index])) {
		failf("the snapshot of %d (%d bytes) is not the one made (%d bytes)", s.Index, len(s.Data), h.sizes[s.Index])
	}
}

// limits: what core may ask for at most, a store takes and gives back.
func limits(b *bench) {
	w := registrar(b.client(), 1)
	var want []string
	write := func(datas ...string) {
		w.write(datas...)
		want = append(want, datas...)
	}
	small := make([]string, core.MaxAppendEntries)
	for i := range small {
		small[i] = strings.Repeat(string(rune('a'+i%26)), core.MaxAppendBytes/core.MaxAppendEntries)
	}
	write(small...)
	write(strings.Repeat("x", core.MaxBatchBytes+64<<10)) // a batch and what is around it
	for range 8 {
		write(small...)
	}
	if got := w.log().datas(); strings.Join(got, "") != strings.Join(want, "") {
		failf("%d entries came back, not the %d written", len(got), len(want))
	}

	records := w.records(1, core.MaxPublishRecords)
	for _, r := range records {
		r.Reason, r.Actor = strings.Repeat("r", core.MaxReason), strings.Repeat("a", core.MaxActor)
		r.MemberId, r.CorrelationId = strings.Repeat("m", core.MaxMemberID), strings.Repeat("c", core.MaxCorrelationID)
	}
	w.must(&store.Call{Publish: &store.Publish{Term: 1, Records: records}})
	got := w.must(&store.Call{Trail: &store.Trail{Limit: core.MaxPublishRecords}}).Records
	for i, r := range records {
		if len(got) != len(records) || !proto.Equal(got[i], r) {
			failf("%d audit records came back, or record %d is another than was published", len(got), i+1)
		}
	}

	snap := &store.Snapshot{Index: w.lead.Last, Term: 1, Chain: w.lead.Chain, Data: pattern(w.lead.Last, largeSnapshot())}
	w.must(&store.Call{Timeout: bulkTimeout, Checkpoint: &store.Checkpoint{Term: 1, Snapshot: snap, TrimTo: w.lead.Last}})
	if log := w.log(); len(log.entries) > 0 || !proto.Equal(log.snapshot, snap) {
		failf("behind a snapshot of all, %d entries; the snapshot has %d bytes of %d", len(log.entries), len(log.snapshot.GetData()), len(snap.Data))
	}
}

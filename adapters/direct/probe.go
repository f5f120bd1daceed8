package direct

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/store"
)

// PostgreSQL on a full disk still accepts rows that fit into its pages, so its probe fills a few pages. Larger cells would
// be stored outside the table that holds the log.
const postgresProbeCells, postgresProbeBytes = 16, 1900

// writableHint is left by a test write that succeeds. A copy whose appends or test writes fail deletes it, which needs no space.
// That tells a monitor about a store which still takes renewals, but no entries.
const writableHint = "w-ok"

// probeResult is what became of a test write.
type probeResult struct {
	refusal   string // empty if the store accepted it
	forbidden bool   // see [stores.Log.Probe]
}

// probe makes a test write. It writes only hints, which copies of every release ignore, so the registry does not change.
func (c *Copy) probe(ctx context.Context, within time.Duration) (result probeResult) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	write, drop := store.Renew{Hints: []store.Cell{{Name: writableHint, Value: []byte{1}}}}, store.Renew{}
	if c.kind == "postgres" {
		for i := range postgresProbeCells {
			name := fmt.Sprint("w-", i)
			write.Hints, drop.DropHints = append(write.Hints, store.Cell{Name: name, Value: make([]byte, postgresProbeBytes)}), append(drop.DropHints, name)
		}
	}
	for range 2 { // one failure is often just a connection that the server has closed
		r, forbidden := c.store.conn.probe(ctx, &write)
		if r.Status == store.OK {
			if drop.Identity = r.Identity; len(drop.DropHints) > 0 {
				c.store.conn.Do(ctx, &store.Call{Renew: &drop}) // the next probe deletes what this one leaves
			}
			return probeResult{}
		}
		if result.refusal == "" || ctx.Err() == nil {
			result = probeResult{r.Text, forbidden}
		}
	}
	if !result.forbidden {
		c.store.activity.tell(ctx, c.store.conn)
	}
	return result
}

func hasWritableHint(hints []store.Cell) bool {
	return slices.ContainsFunc(hints, func(h store.Cell) bool { return h.Name == writableHint })
}

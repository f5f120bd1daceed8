package placement_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
)

// A column names one figure of the scorecard. Lower is better in each. README.md defines them.
type column string

const (
	unserved    column = "unserved_s"
	down        column = "down"
	most        column = "most"
	loads       column = "loads"
	served      column = "served_s"
	even        column = "even_s"
	interrupted column = "interrupted"
	retry       column = "retry_s"
	stuck       column = "stuck"
	bad         column = "bad"
	moved       column = "moved"
)

var columns = []column{unserved, down, most, loads, served, even, interrupted, retry, stuck, bad, moved}

// A row holds the figures of one situation, or their limits.
type row map[column]float64

func (r row) String() string {
	var text strings.Builder
	for _, c := range columns {
		fmt.Fprintf(&text, " %s=%-6v", c, math.Round(r[c]*100)/100)
	}
	return strings.TrimSpace(text.String())
}

// A meter works out a row from the workers' callbacks, and from samples of who serves each shard.
type meter struct {
	row         row
	firstOwners []string
	failedAt    map[int]time.Time // of the shards that have not been tried again
}

func newMeter(owners []string) *meter {
	return &meter{row: row{}, firstOwners: owners, failedAt: map[int]time.Time{}}
}

func (m *meter) raise(c column, to float64) { m.row[c] = max(m.row[c], to) }

func (m *meter) loading() { m.row[loads] += 1 / float64(len(m.firstOwners)) }

func (m *meter) gained(w *worker, shard int) {
	delete(m.failedAt, shard)
	m.holds(w)
}

func (m *meter) holds(w *worker) {
	m.raise(most, float64(len(w.held)))
	if w.bad {
		m.raise(bad, float64(len(w.held)))
	}
}

func (m *meter) failed(w *worker, shard int, err error) {
	if !errors.Is(err, context.Canceled) {
		m.failedAt[shard] = time.Now()
	} else if w.hasOpened && !w.bad && !w.stopping.Load() {
		m.row[interrupted]++
	}
}

// sample accounts for one tick. The owner of a shard that nobody serves is "".
func (m *meter) sample(owners []string) {
	m.row[moved] = 0
	vacant := 0.0
	for shard, owner := range owners {
		if first := m.firstOwners[shard]; owner == "" {
			vacant++
		} else if first != "" && first != owner {
			m.row[moved]++
		}
	}
	m.row[unserved] += vacant * tick.Seconds()
	m.raise(down, vacant)
	for _, at := range m.failedAt {
		m.raise(retry, time.Since(at).Round(tick).Seconds())
	}
}

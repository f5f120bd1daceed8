package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// orders counts the client's orders of two seconds by the worker that answered, or as "failed".
type orders map[string]int

// servedBy reports whether exactly these workers answered, and no order failed.
func (o orders) servedBy(workers ...*actor) bool {
	return len(o) == len(workers) && !slices.ContainsFunc(workers, func(w *actor) bool { return o[w.name] == 0 })
}

// busiest returns the busiest worker's orders in multiples of the mean.
func (o orders) busiest() float64 {
	var most, sum, workers int
	for name, n := range o {
		if name != "failed" {
			most, sum, workers = max(most, n), sum+n, workers+1
		}
	}
	return float64(most*workers) / float64(max(sum, 1))
}

func (o orders) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(o)) {
		fmt.Fprintf(&text, "%s %d, ", name, o[name])
	}
	return fmt.Sprintf("%sbusiest/mean %.2f", &text, o.busiest())
}

// awaitOrders prints the client's counts from now on, until they are as wanted.
func (a *actor) awaitOrders(wanted func(orders) bool) {
	a.seen = len(a.output())
	for end := time.Now().Add(patience); time.Now().Before(end); {
		var o orders
		a.stage.check(json.Unmarshal([]byte(a.await(`^orders (.*)`)[1]), &o))
		fmt.Printf("  orders: %v\n", o)
		if wanted(o) {
			return
		}
	}
	a.stage.fail(fmt.Sprint("the orders did not recover within ", patience))
}

// checkLedger counts the writes in the ledger's output. It fails if a shard's fencing token decreases.
func checkLedger(output string) (writes int, _ error) {
	highest := map[string]uint64{}
	for line := range strings.Lines(output) {
		var scope string
		var fence uint64
		if !strings.HasPrefix(line, "shard/") {
			continue
		}
		if _, err := fmt.Sscan(line, &scope, &fence); err != nil {
			return 0, fmt.Errorf("the ledger printed %q: %w", line, err)
		}
		if fence < highest[scope] {
			return 0, fmt.Errorf("the ledger took a write for %s under fence %d after one under %d", scope, fence, highest[scope])
		}
		highest[scope] = fence
		writes++
	}
	if writes == 0 {
		return 0, errors.New("the ledger took no write")
	}
	return writes, nil
}

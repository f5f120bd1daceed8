package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"
)

// balance runs examples/coordinator with four workers, first with 16 shards on each and then with its coordinator.
func balance(b *bench) {
	for _, s := range b.systems {
		if s.coordinated == nil {
			continue
		}
		if s.example == "" {
			b.report.remark("balance", s.name+" is skipped: build examples/coordinator beside its leaderd")
			continue
		}
		service := b.startSharded(s, 64)
		ledger := service.start("ledger", s.example, "-ledger", "127.0.0.1:0", "ledger")
		var address string
		await("the ledger's address", func() bool {
			_, err := fmt.Sscanf(string(value(os.ReadFile(ledger.log))), "listening on %s", &address)
			return err == nil
		})
		for range 4 {
			service.startWorker(s.example, "-ledger", address, "worker")
		}
		dealer, resign := service.coordinate()
		service.deal(dealer, 0)
		resign()
		customers := service.start("client", s.example, "client")
		add := func(what, unit string, v float64) {
			b.report.add(s.name, figure{What: "skewed load, " + what, Unit: unit}, v)
		}
		ratio, _ := service.busiest(customers, 2)
		add("busiest worker with equal numbers of shards", "x mean", ratio)

		coordinator := service.start("coordinator", s.example, "coordinator")
		await("the first assignment", func() bool { return strings.Contains(string(value(os.ReadFile(coordinator.log))), "assigned") })
		_, failedInMoves := service.busiest(customers, 2) // the first count began before the assignment
		owners, _ := service.set.Table().Leaders()
		ratio, failed := service.busiest(customers, b.size(8, 4))
		add("busiest worker with the example's coordinator", "x mean", ratio)
		add("orders that failed during and after the moves", "calls", failedInMoves+failed)
		moved := 0.0
		now, _ := service.set.Table().Leaders()
		for scope, owner := range owners {
			if now[scope].FenceToken != owner.FenceToken {
				moved++
			}
		}
		add("shards that moved again", "shards", moved)
		b.cleanUp()
	}
}

// busiest adds up the client's next counts, which it prints every two seconds. It returns the busiest worker's orders in
// multiples of the mean, and the number of orders that failed.
func (s *sharded) busiest(customers *process, counts int) (ratio, failed float64) {
	printed := func() (lines []string) {
		for line := range strings.Lines(string(value(os.ReadFile(customers.log)))) {
			if text, is := strings.CutPrefix(line, "orders "); is && strings.HasSuffix(text, "\n") {
				lines = append(lines, text)
			}
		}
		return lines
	}
	first := len(printed())
	await("the client's counts", func() bool {
		time.Sleep(100 * time.Millisecond)
		return len(printed()) >= first+counts
	})
	sums := map[string]float64{}
	for _, line := range printed()[first : first+counts] {
		var orders map[string]float64
		must(json.Unmarshal([]byte(line), &orders))
		for worker, n := range orders {
			sums[worker] += n
		}
	}
	var most, all float64
	for _, worker := range s.workers {
		most, all = max(most, sums[worker.name]), all+sums[worker.name]
	}
	return most * float64(len(s.workers)) / max(all, 1), sums["failed"]
}

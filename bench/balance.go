package main

import (
	"os"
	"strings"
	"time"
)

// balance runs examples/coordinator with four workers, first with 16 shards on each and then with its coordinator.
// Three of the client's 1,000 customers send a third of the orders.
func balance(b *bench) {
	for _, s := range b.systems {
		if s.coordinated == nil {
			continue
		}
		if s.example == "" {
			b.report.remark("balance", s.name+" is skipped: build examples/coordinator beside its leaderd")
			continue
		}
		service := b.startSharded(s.coordinated, 64)
		address := service.startLedger(s.example)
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
	first := len(printedOrders(customers))
	await("the client's counts", func() bool {
		time.Sleep(100 * time.Millisecond)
		return len(printedOrders(customers)) >= first+counts
	})
	sums := map[string]float64{}
	for _, orders := range printedOrders(customers)[first : first+counts] {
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

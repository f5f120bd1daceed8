package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// deploy replaces the four workers of examples/coordinator in turn under its client's load, without and with its coordinator.
func deploy(b *bench) {
	for _, s := range b.systems {
		if s.rebalanced == nil {
			continue
		}
		if s.example == "" {
			b.report.remark("deploy", s.name+" is skipped: build examples/coordinator beside its leaderd")
			continue
		}
		for range b.times(3, 1) {
			b.deployOnce(s, "without a coordinator", false)
			b.deployOnce(s, "with a coordinator", true)
		}
	}
}

func (b *bench) deployOnce(s *system, how string, coordinated bool) {
	defer b.cleanUp()
	service := b.startSharded(s.rebalanced, 64)
	ledger := service.startLedger(s.example)
	work := func() {
		service.startWorker(s.example, "-ledger", ledger, "worker")
		service.awaitRest(service.workers[len(service.workers)-1])
	}
	for range 4 {
		work()
	}
	customers := service.start("client", s.example, "client")
	if coordinated {
		coordinator := service.start("coordinator", s.example, "coordinator")
		await("the first assignment", func() bool { return strings.Contains(string(value(os.ReadFile(coordinator.log))), "assigned") })
	}
	before := service.awaitRest(service.workers[3])
	for _, old := range service.workers[:4] {
		work()
		old.Signal(syscall.SIGTERM)
		await("the old worker's exit", old.Ended)
	}
	moves := service.awaitRest(service.workers[7]) - before
	var orders, failed float64
	for _, counts := range printedOrders(customers) {
		for _, n := range counts {
			orders += n
		}
		failed += counts["failed"]
	}
	if failed > 0 {
		b.report.remark("deploy", "orders failed "+how+": "+firstComplaint(customers))
	}
	what := "all workers replaced in turn " + how + ", "
	b.report.add(s.name, figure{What: what + "moves for each shard", Unit: "moves"}, float64(moves)/float64(service.count))
	b.report.add(s.name, figure{What: what + "orders", Unit: "calls", Higher: true}, orders)
	b.report.add(s.name, figure{What: what + "orders that failed", Unit: "calls"}, failed)
}

// awaitRest waits until a worker owns a shard and no shard has moved for four seconds. It returns the number of all
// elections of the shards so far.
func (s *sharded) awaitRest(worker *process) (elections uint64) {
	since := time.Now()
	await("the shards' rest", func() bool {
		time.Sleep(100 * time.Millisecond)
		owners, _ := s.set.Table().Leaders()
		terms, owns := uint64(0), false
		for _, owner := range owners {
			terms, owns = terms+owner.Term, owns || owner.Process == worker.name
		}
		if terms != elections || !owns || len(owners) < s.count {
			elections, since = terms, time.Now()
		}
		return time.Since(since) > 4*time.Second
	})
	return elections
}

// startLedger starts the example's ledger, and returns its address.
func (s *sharded) startLedger(example string) (address string) {
	ledger := s.start("ledger", example, "-ledger", "127.0.0.1:0", "ledger")
	await("the ledger's address", func() bool {
		_, err := fmt.Sscanf(string(value(os.ReadFile(ledger.log))), "listening on %s", &address)
		return err == nil
	})
	return address
}

// printedOrders returns the counts that the example's client has printed, one for every two seconds.
func printedOrders(customers *process) (all []map[string]float64) {
	for line := range strings.Lines(string(value(os.ReadFile(customers.log)))) {
		if text, is := strings.CutPrefix(line, "orders "); is && strings.HasSuffix(text, "\n") {
			var counts map[string]float64
			must(json.Unmarshal([]byte(text), &counts))
			all = append(all, counts)
		}
	}
	return all
}

// firstComplaint returns the first line of the example's client that is no count.
func firstComplaint(customers *process) string {
	for line := range strings.Lines(string(value(os.ReadFile(customers.log)))) {
		if !strings.HasPrefix(line, "orders ") {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

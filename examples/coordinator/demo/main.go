// Command demo runs examples/coordinator, and pauses and kills its processes. It fails unless the service recovers from
// each fault, and the cluster refuses the assignment of a stale coordinator. "make demo" builds and runs it.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

func main() {
	bin := flag.String("bin", filepath.Dir(os.Args[0]), "directory of the programs coordinator and leaderd")
	from := flag.String("from", "", "directory of \"omnirelay init --sharded orders\", whose cluster is running (default: start a cluster)")
	flag.Parse()
	ending := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // outside Linux, the children would outlive a closed terminal
		ending = append(ending, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), ending...)
	err := run(ctx, *bin, *from, play)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// play is the script of the demo.
func play(s *stage) {
	s.say("Starting a ledger, four workers that share 64 shards, and a client with a skewed load")
	ledger := s.start("ledger", "ledger", "-ledger", "127.0.0.1:0")
	address := ledger.await(`^listening on (\S+)`)[1]
	var workers []*actor
	for i := range 4 {
		workers = append(workers, s.start(fmt.Sprint("worker-", i+1), "worker", "-ledger", address))
	}
	client := s.start("client", "client")
	client.awaitOrders(func(o orders) bool { return o.servedBy(workers...) })

	s.say("coordinator-1 plans assignments, and is paused before it sends them. coordinator-2 takes over and balances the load")
	first := s.start("coordinator-1", "coordinator", "-confirm")
	first.show(`^planned`)
	first.Signal(pause)
	second := s.start("coordinator-2", "coordinator")
	second.show(`^assigned`)
	client.awaitOrders(func(o orders) bool { return o.servedBy(workers...) && o.busiest() <= 1.3 })

	s.say("coordinator-1 wakes up and sends its plan. The cluster refuses it")
	first.Signal(resume)
	first.pressEnter()
	if answer := first.show(`^(assigned|stopped)`); !strings.Contains(answer, "stale leader") {
		s.fail("the stale assignment was not refused as stale")
	}

	s.say("coordinator-2 and worker-1 are killed. The cluster elects new leaders without waiting for a coordinator")
	second.kill()
	workers[0].kill()
	client.awaitOrders(func(o orders) bool { return o.servedBy(workers[1:]...) })
	first.show(`^assigned`)

	s.say("worker-2 is paused until its shards have other owners")
	workers[1].Signal(pause)
	client.awaitOrders(func(o orders) bool { return o.servedBy(workers[2:]...) })

	s.say("worker-2 wakes up, and coordinator-1 gives it a share of the load again")
	workers[1].Signal(resume)
	client.awaitOrders(func(o orders) bool { return o.servedBy(workers[1:]...) && o.busiest() <= 1.3 })

	writes, err := checkLedger(ledger.output())
	s.check(err)
	s.say(fmt.Sprintf("The ledger took %d writes, and no shard's fencing token ever decreased", writes))
}

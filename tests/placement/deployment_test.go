package placement_test

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// These situations update the manual's Deployment. Without Prepare, one worker's share may be down. With it, a sample may still
// fall into the milliseconds of some handovers, but a single unprepared shard would cost 15 s. Balance may move a few of a
// stopped worker's shards again while they load, instead of open ones.
var deployments = []situation{
	{name: "deployment", shards: 128, script: updateAsPrinted(false), limits: row{down: 32, most: 40, interrupted: 0}},
	{name: "deployment-prepare", shards: 128, script: updateAsPrinted(true), limits: row{unserved: 14, most: 40}},
	{name: "deployment-coordinator", shards: 128, coordinator: true, script: updateAsPrinted(false), limits: row{down: 32, most: 40, unserved: 3000, interrupted: 4 * firstStep}},
}

func updateAsPrinted(prepares bool) func(*service) {
	return func(s *service) { printedDeployment(s).update(s, prepares) }
}

// The manual warns of this, and it shows that the model can fail.
func TestTheDefaultStrategyTakesEveryShardDown(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		got := play(t, situation{shards: 128, direct: true, script: func(s *service) {
			d := printedDeployment(s)
			d.maxSurge, d.maxUnavailable, d.minReady = (d.replicas+3)/4, d.replicas/4, 0
			d.update(s, false)
		}})
		if got[down] != 128 {
			t.Errorf("at most %v of 128 shards were down", got[down])
		}
	})
}

// A deployment holds the settings that decide how Kubernetes updates the workers.
type deployment struct {
	replicas, maxSurge, maxUnavailable int
	load, minReady, drain, grace       time.Duration
}

func printedDeployment(s *service) deployment {
	page, err := os.ReadFile("../../docs/build/shards.md")
	s.check(err)
	_, section, _ := strings.Cut(string(page), "### A worker on Kubernetes")
	number := func(pattern string) int {
		match := regexp.MustCompile(pattern).FindStringSubmatch(section)
		if match == nil {
			s.t.Fatalf("nothing about the Deployment in docs/build/shards.md matches %s", pattern)
		}
		n, err := strconv.Atoi(match[1])
		s.check(err)
		return n
	}
	seconds := func(pattern string) time.Duration { return time.Duration(number(pattern)) * time.Second }
	if n := number(`up to (\d+) shards`); n != s.shards {
		s.t.Fatalf("the page is about %d shards, and the situation has %d", n, s.shards)
	}
	return deployment{
		replicas: number(`replicas: (\d+)`), maxSurge: number(`maxSurge: (\d+)[,}]`), maxUnavailable: number(`maxUnavailable: (\d+)[,}]`),
		load: seconds(`load in (\d+) s`), minReady: seconds(`minReadySeconds: (\d+)`),
		drain: seconds(`drain time of (\d+) s`), grace: seconds(`terminationGracePeriodSeconds: (\d+)`),
	}
}

// update models the Deployment controller. A pod without a readiness probe is ready when it starts, and a terminating pod no
// longer counts.
func (d deployment) update(s *service, prepares bool) {
	const startup = 2 * time.Second
	p := program{load: takes(d.load), prepares: prepares, drain: d.drain}
	old := s.running(d.replicas, p)
	var created []time.Time
	var terminating sync.WaitGroup
	for started, available := 0, 0; available < d.replicas; time.Sleep(tick) {
		for ; started < len(created) && time.Since(created[started]) >= startup; started++ {
			s.start(fmt.Sprint("new-", started), p)
		}
		for available < started && time.Since(created[available]) >= startup+d.minReady {
			available++
		}
		for ; len(old) > 0 && len(old)+available > d.replicas-d.maxUnavailable; old = old[1:] {
			w := old[0]
			terminating.Go(func() { d.terminate(w) })
		}
		for len(created) < d.replicas && len(old)+len(created) < d.replicas+d.maxSurge {
			created = append(created, time.Now())
		}
	}
	terminating.Wait()
}

func (d deployment) terminate(w *worker) {
	began := time.Now()
	if stop(w); time.Since(began) >= d.grace {
		w.s.t.Errorf("%s took %v to stop, so Kubernetes would have killed it", w.name, time.Since(began))
	}
}

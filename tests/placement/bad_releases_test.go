package placement_test

import (
	"fmt"
	"time"
)

const (
	firstStep   = 2
	badFor      = time.Minute
	openTimeout = 5 * time.Second
)

// In these situations, some workers are broken until they are rolled back. While at most a third of the workers hang, rounded up,
// each new one costs its first step. More than that, or a hang in a worker that has opened shards, needs OpenTimeout.
var badReleases = []situation{
	{name: "gained-hangs-1-of-2", shards: 64, script: badRelease(1, 2, program{load: hangs}),
		limits: row{stuck: firstStep, bad: firstStep, unserved: asIn07(143)}},
	{name: "gained-hangs-2-of-4", shards: 64, short: true, script: badRelease(2, 4, program{load: hangs}),
		limits: row{stuck: 2 * firstStep, bad: firstStep, unserved: asIn07(288)}},
	{name: "gained-hangs-at-cold-start", shards: 64, script: hangAtColdStart,
		limits: row{stuck: firstStep, unserved: asIn07(975)}},
	{name: "gained-fails", shards: 64, script: badRelease(2, 4, program{load: fails}),
		limits: row{stuck: 0, bad: firstStep, retry: 5, unserved: asIn07(17)}},
	{name: "prepare-fails", shards: 64, script: badRelease(2, 4, program{load: fails, prepares: true}),
		limits: row{stuck: 0, bad: 0, unserved: asIn07(0)}},
	// The old workers reach their drains' deadlines before Prepare times out.
	{name: "prepare-hangs-past-drain", shards: 64, short: true, script: badRelease(2, 4, program{load: hangs, prepares: true}),
		limits: row{stuck: 0, bad: 0, unserved: 2}},
	{name: "crash-loop-witness", shards: 64, witness: true, script: crashLoop(sameName),
		limits: row{bad: firstStep, unserved: asIn07(12)}},
	{name: "crash-loop-new-names", shards: 64, script: crashLoop(newNames),
		limits: row{bad: firstStep, unserved: asIn07(91)}},
	{name: "crash-loop-coordinator", shards: 64, coordinator: true, short: true, script: crashLoop(sameName),
		limits: row{bad: firstStep, unserved: asIn07(41)}},
	{name: "most-hang", shards: 64, script: badRelease(3, 4, program{load: hangs})},
	{name: "most-hang-timeout", shards: 64, script: badRelease(3, 4, program{load: hangs, openTimeout: openTimeout}),
		limits: row{stuck: 3 * firstStep}},
	{name: "old-worker-hangs", shards: 64, script: oldWorkerHangs(0)},
	{name: "old-worker-hangs-timeout", shards: 64, script: oldWorkerHangs(openTimeout),
		limits: row{stuck: firstStep}},
}

// asIn07 returns the limit for a bad release that cost so many unserved shard-seconds in release 0.7. It allows for the variation
// between runs.
func asIn07(seconds float64) float64 { return seconds*1.1 + 2 }

// badRelease replaces n of the workers by broken ones, and rolls them back a minute later.
func badRelease(n, workers int, broken program) func(*service) {
	broken.bad = true
	good := program{load: quick, prepares: broken.prepares, openTimeout: broken.openTimeout}
	return func(s *service) {
		released := s.replace(s.running(workers, good)[:n], "bad", broken)
		s.endFault(badFor)
		s.replace(released, "back", good)
	}
}

// replace replaces workers in turn. Each stops three seconds after its replacement has started.
func (s *service) replace(old []*worker, prefix string, p program) (started []*worker) {
	for i, w := range old {
		started = append(started, s.start(fmt.Sprint(prefix, "-", i), p))
		time.Sleep(3 * time.Second)
		stop(w)
	}
	return started
}

func hangAtColdStart(s *service) {
	broken := s.startAll("bad", 1, program{load: hangs, bad: true})
	s.startAll("new", 3, program{load: takes(5 * time.Second)})
	s.endFault(badFor)
	s.replace(broken, "back", program{load: quick})
}

func sameName(int) string { return "bad" }

// newNames does not end in a number, which the registry would take for a process id.
func newNames(life int) string { return fmt.Sprintf("bad-%c", 'a'+life) }

// crashLoop adds a worker that dies five seconds after each start, and restarts before its lease has ended. Its thirteenth
// process is repaired.
func crashLoop(name func(life int) string) func(*service) {
	const lives = 12
	return func(s *service) {
		s.running(3, program{load: quick})
		for life := range lives {
			w := s.start(name(life), program{load: quick, bad: life > 0}) // the first process looks healthy
			time.Sleep(5 * time.Second)
			kill(w)
			time.Sleep(tick)
		}
		s.start(name(lives), program{load: quick})
	}
}

// oldWorkerHangs lets a worker that serves its share hang in every further load, and then kills another.
func oldWorkerHangs(timeout time.Duration) func(*service) {
	return func(s *service) {
		good := program{load: quick, openTimeout: timeout}
		broken := s.startAll("bad", 1, program{load: s.duringFault(hangs), openTimeout: timeout, bad: true})
		old := s.running(3, good)
		s.beginFault()
		kill(old[0])
		s.endFault(badFor)
		s.replace(broken, "back", good)
	}
}

package placement_test

import (
	"context"
	"time"
)

// In these situations, every load succeeds, but loads wait for each other or take minutes.
var slowLoads = []situation{
	{name: "queued-early-worker", shards: 256, script: earlyWorker, limits: row{served: 48}},
	{name: "one-10m-load", shards: 32, direct: true, script: latecomer(program{load: firstTake(1, 10*time.Minute)}),
		limits: row{interrupted: 0, served: 65}},
	{name: "one-10m-load-prepare", shards: 32, direct: true, script: latecomer(program{load: firstTake(1, 10*time.Minute), prepares: true}),
		limits: row{interrupted: 0, served: 65}},
	{name: "latecomer-10m", shards: 16, direct: true, script: latecomer(program{load: takes(10 * time.Minute)}),
		limits: row{interrupted: 0, served: 605}},
	{name: "latecomer-10m-prepare", shards: 16, direct: true, script: latecomer(preparesFor(10 * time.Minute)),
		limits: row{interrupted: 0, served: 65}},
	{name: "latecomer-10m-failover", shards: 24, direct: true, script: latecomerToFailover,
		limits: row{interrupted: 0, served: 65}},
	{name: "prepare-35s", shards: 64, script: thirdWorker(preparesFor(35 * time.Second)),
		limits: row{loads: 0.35, even: 200}},
	{name: "prepare-35s-some", shards: 64, script: thirdWorker(program{load: firstTake(12, 35*time.Second), prepares: true}),
		limits: row{loads: 0.55, even: 250}},
}

// earlyWorker starts one of eight workers five seconds early. Alone it needs 128 s for all shards, and together they need 16 s.
func earlyWorker(s *service) {
	p := program{load: takes(2 * time.Second), atOnce: 4}
	s.start("early", p)
	time.Sleep(5 * time.Second)
	s.startAll("late", 7, p)
}

// firstTake makes the first n shards slow, and the others quick.
func firstTake(n int, d time.Duration) loader {
	return func(ctx context.Context, shard int) error {
		if shard < n {
			return sleep(ctx, d)
		}
		return quick(ctx, shard)
	}
}

func preparesFor(d time.Duration) program {
	return program{load: takes(d), prepares: true, prepareTimeout: 2 * d}
}

// latecomer adds a third worker nine minutes into a cold start.
func latecomer(p program) func(*service) {
	return func(s *service) {
		s.startAll("old", 2, p)
		time.Sleep(9 * time.Minute)
		s.start("new", p)
	}
}

// latecomerToFailover replaces one of three workers nine minutes after its death, when the others have nearly loaded its shards.
func latecomerToFailover(s *service) {
	p := program{load: takes(10 * time.Minute)}
	kill(s.running(3, p)[0])
	time.Sleep(9 * time.Minute)
	s.start("new", p)
}

func thirdWorker(p program) func(*service) {
	return func(s *service) {
		s.running(2, p)
		s.start("new", p)
	}
}

package placement_test

import (
	"context"
	"time"
)

// In these situations, a coordinator runs Balance, and all 64 shards are equally busy.
var balanced = []situation{
	// Two workers that join four need 20 or 21 moves, however long each takes.
	{name: "balance-scale-up-60s", shards: 64, coordinator: true, settles: true, script: twoJoinFour(time.Minute, tick),
		limits: row{loads: 22.0 / 64, interrupted: 0}},
	{name: "balance-staggered-15s", shards: 64, coordinator: true, settles: true, script: twoJoinFour(15*time.Second, 20*time.Second),
		limits: row{loads: 22.0 / 64, interrupted: 0}},
	{name: "balance-two-large-prepares", shards: 64, coordinator: true, settles: true, script: twoLargePrepares,
		limits: row{loads: 24.0 / 64, unserved: 3, even: 70}},
	{name: "balance-failing-prepares", shards: 64, coordinator: true, script: fourFailingPrepares, limits: row{even: 60}},
	{name: "balance-restart-in-outage", shards: 64, coordinator: true, settles: true, script: restartDuringOutage,
		limits: row{unserved: 3, even: 60, moved: 8}},
	{name: "balance-restart-large-prepares", shards: 64, coordinator: true, script: restartWithLargeShards, limits: row{even: 80}},
	{name: "balance-gained-hangs", shards: 64, coordinator: true, script: joinsBesideHung(program{load: hangs}),
		limits: row{stuck: firstStep, bad: firstStep}},
	{name: "balance-prepare-hangs", shards: 64, coordinator: true, script: joinsBesideHung(program{load: hangs, prepares: true}),
		limits: row{stuck: 0, bad: 0}},
	{name: "balance-prepare-fails", shards: 64, coordinator: true, script: joinsBesideHung(program{load: fails, prepares: true}),
		limits: row{stuck: 0, bad: 0}},
	{name: "balance-second-step-hangs", shards: 64, coordinator: true, script: secondStepHangs,
		limits: row{stuck: firstStep, bad: 2 * firstStep}},
	{name: "balance-poisoned-shard", shards: 64, coordinator: true, script: poisonedShard,
		limits: row{stuck: 1}},
	{name: "balance-slow-survivor", shards: 64, coordinator: true, settles: true, script: slowSurvivor,
		limits: row{unserved: 250, served: 30}},
	{name: "balance-hung-survivor", shards: 48, coordinator: true, script: hungSurvivor, limits: row{stuck: 6}},
}

// hungSurvivor gives eight shards of a dead worker to one that hangs. A replacement's first step can take two of them.
func hungSurvivor(s *service) {
	hung := s.start("hung", program{load: s.duringFault(hangs), atOnce: 1})
	old := s.running(2, program{load: quick})
	s.beginFault()
	kill(old[1])
	time.Sleep(15 * time.Second)
	s.start("new", program{load: quick})
	s.endFault(time.Minute)
	kill(hung)
}

// slowSurvivor gives a dead worker's shards to a quick and a slow one. A replacement arrives while the slow one's loads are queued.
func slowSurvivor(s *service) {
	s.start("slow", program{load: s.duringFault(takes(8 * time.Second)), atOnce: 1})
	old := s.running(2, program{load: quick})
	s.beginFault()
	kill(old[0])
	time.Sleep(10 * time.Second)
	s.start("new", program{load: quick})
}

func twoJoinFour(load, apart time.Duration) func(*service) {
	return func(s *service) {
		p := program{load: takes(load)}
		s.running(4, p)
		s.startEvery(apart, "new", 2, p)
	}
}

// twoLargePrepares adds a third worker. The two shards that it is offered first miss the deadline of Prepare.
func twoLargePrepares(s *service) {
	p := program{prepares: true, load: func(ctx context.Context, shard int) error {
		if shard < 2 {
			return sleep(ctx, 35*time.Second)
		}
		return sleep(ctx, 2*time.Second)
	}}
	s.running(2, p)
	s.start("new", p)
}

// fourFailingPrepares adds a third worker, whose Prepare always fails for the first four shards.
func fourFailingPrepares(s *service) {
	s.running(2, program{load: quick, prepares: true})
	s.start("new", program{prepares: true, load: func(ctx context.Context, shard int) error {
		if shard < 4 {
			return fails(ctx, shard)
		}
		return quick(ctx, shard)
	}})
}

// restartDuringOutage stops a worker, and starts it again when the database is down.
func restartDuringOutage(s *service) {
	p := program{load: s.duringFault(fails), prepares: true}
	w := s.running(4, p)[1]
	stop(w)
	time.Sleep(3 * time.Second)
	s.beginFault()
	s.start(w.name, p)
	s.endFault(time.Minute)
}

// restartWithLargeShards restarts a worker whose Prepare then times out for four of its former shards.
func restartWithLargeShards(s *service) {
	w, large := s.running(4, program{load: quick, prepares: true})[1], map[int]bool{}
	s.locked(func() {
		for shard := 0; len(large) < 4; shard++ {
			if w.held[shard] {
				large[shard] = true
			}
		}
	})
	stop(w)
	time.Sleep(3 * time.Second)
	s.start(w.name, program{prepares: true, load: func(ctx context.Context, shard int) error {
		if large[shard] {
			return sleep(ctx, 35*time.Second)
		}
		return quick(ctx, shard)
	}})
}

// joinsBesideHung adds a broken and a healthy worker to one. The broken worker's share must not stay with the old one.
func joinsBesideHung(broken program) func(*service) {
	broken.bad = true
	return func(s *service) {
		good := program{load: takes(5 * time.Second)}
		old := s.running(1, good)[0]
		hung := s.start("bad", broken)
		s.start("new", good)
		s.endFault(badFor)
		s.locked(func() {
			if len(old.held) > 35 {
				s.t.Errorf("the old worker still has %d of 64 shards", len(old.held))
			}
		})
		stop(hung)
	}
}

// secondStepHangs lets a new worker hang after its first step, when its whole share has been assigned to it.
func secondStepHangs(s *service) {
	allowed := make(chan struct{}, firstStep)
	joinsBesideHung(program{load: func(ctx context.Context, shard int) error {
		select {
		case allowed <- struct{}{}:
			return quick(ctx, shard)
		default:
			return hangs(ctx, shard)
		}
	}})(s)
}

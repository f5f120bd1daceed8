package placement_test

import (
	"context"
	"time"
)

// In these situations, the workers are sound, but their database, a link or one shard's data is not. Up to 256 failed shards must each be
// tried again within five seconds, and more within 30 s. The column "most" has no limit while workers fail.
var outages = []situation{
	{name: "database-down", shards: 64, short: true, script: deathDuringOutage,
		limits: row{retry: 5, served: 5.2}},
	{name: "database-down-256-direct", shards: 256, direct: true, script: startDuringOutage,
		limits: row{retry: 5, served: 5.2}},
	// Release 0.7 loads each of these shards 17 times.
	{name: "database-down-512-direct", shards: 512, direct: true, script: startDuringOutage,
		limits: row{retry: 30, served: 30.2, loads: 18}},
	{name: "database-down-scale-up", shards: 64, script: scaleUpDuringOutage(false, time.Minute),
		limits: row{retry: 5, served: 5.2}},
	{name: "database-down-prepare", shards: 64, script: scaleUpDuringOutage(true, 150*time.Second),
		limits: row{stuck: 0, even: 60}},
	{name: "scale-up-after-outage", shards: 64, settles: true, script: scaleUpAfterOutage,
		limits: row{unserved: 3, loads: 0.45, even: 10}},
	{name: "poisoned-shard", shards: 64, short: true, script: poisonedShard,
		limits: row{retry: 5, served: 5.2, stuck: 1}},
	// A worker that kept its 16 shards would cost 1,150 and 1,920 shard-seconds.
	{name: "late-renewals-3s", shards: 64, script: lateRenewals(3 * time.Second),
		limits: row{unserved: 900, even: 300}},
	{name: "late-renewals-10s", shards: 64, script: lateRenewals(10 * time.Second),
		limits: row{unserved: 650, even: 300}},
}

func deathDuringOutage(s *service) {
	old := s.running(3, program{load: s.duringFault(fails)})
	s.beginFault()
	kill(old[0])
	s.endFault(time.Minute)
}

func startDuringOutage(s *service) {
	s.beginFault()
	s.startAll("new", 2, program{load: s.duringFault(fails)})
	s.endFault(30 * time.Second)
}

func scaleUpDuringOutage(prepares bool, outage time.Duration) func(*service) {
	return func(s *service) {
		p := program{load: s.duringFault(fails), prepares: prepares}
		s.running(2, p)
		s.beginFault()
		s.startAll("new", 2, p)
		s.endFault(outage)
	}
}

// scaleUpAfterOutage adds two workers to four. An earlier Prepare has failed for every shard of the oldest two.
func scaleUpAfterOutage(s *service) {
	scaleUpDuringOutage(true, 150*time.Second)(s)
	s.settle()
	s.startAll("later", 2, program{load: quick, prepares: true})
}

// poisonedShard lets one shard fail at every worker. Meanwhile, a worker dies and is replaced.
func poisonedShard(s *service) {
	p := program{load: s.duringFault(func(ctx context.Context, shard int) error {
		if shard == 7 {
			return fails(ctx, shard)
		}
		return quick(ctx, shard)
	})}
	s.beginFault()
	old := s.startAll("old", 4, p)
	time.Sleep(established)
	kill(old[0])
	s.start("new-0", p)
	s.endFault(30 * time.Second)
}

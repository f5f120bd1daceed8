package placement_test

import (
	"fmt"
	"time"
)

// In these situations, every load succeeds. No worker may be given more than twice its fair share, and no load may be interrupted
// at a worker that has opened others, unless it exceeds that share. A vacant shard must be served within five seconds plus its load.
var healthy = []situation{
	{name: "cold-start", shards: 128, short: true, script: coldStart(8, quick),
		limits: row{most: 32, interrupted: 0, served: 5.2}},
	{name: "cold-start-uneven", shards: 128, short: true, script: coldStart(8, oneInEightTakes(time.Minute)),
		limits: row{most: 32, interrupted: 0, served: 65}},
	{name: "cold-start-10m-direct", shards: 32, direct: true, script: coldStart(4, takes(10*time.Minute)),
		limits: row{most: 16, interrupted: 0, served: 605}},
	{name: "rolling-prepare", shards: 64, script: rolling(program{load: takes(2 * time.Second), prepares: true}),
		limits: row{most: 32, interrupted: 0}},
	{name: "rolling-coordinator", shards: 64, coordinator: true, script: rolling(program{load: quick}),
		limits: row{most: 32, interrupted: 0}},
	{name: "rolling-30s", shards: 64, script: rolling(program{load: takes(30 * time.Second)}),
		limits: row{most: 32, interrupted: 6}},
	{name: "restart-in-place-direct", shards: 64, direct: true, short: true, script: restartInPlace,
		limits: row{most: 32, interrupted: 0, moved: 4}},
	{name: "blue-green-5s", shards: 128, short: true, script: blueGreen(program{load: takes(5 * time.Second)}),
		limits: row{most: 64, interrupted: 0, served: 10}},
	{name: "blue-green-5s-prepare", shards: 128, script: blueGreen(program{load: takes(5 * time.Second), prepares: true}),
		limits: row{most: 64, interrupted: 0, served: 10}},
	{name: "scale-up-and-death-30s", shards: 128, short: true, script: scaleUpAndDeath,
		limits: row{most: 64, interrupted: 0, served: 35}},
	{name: "scale-up-and-down-weights", shards: 96, script: scaleUpAndDown,
		limits: row{most: 64, interrupted: 0, served: 15}},
	{name: "lost-zone-capacity", shards: 96, script: lostZone,
		limits: row{most: 25, interrupted: 0, stuck: 0, unserved: 32 * (5 + 2 + 2)}},
}

func coldStart(workers int, load loader) func(*service) {
	return func(s *service) { s.startAll("new", workers, program{load: load}) }
}

// rolling replaces four workers in turn, as a Deployment with a surge of one does.
func rolling(p program) func(*service) {
	return func(s *service) {
		for i, old := range s.running(4, p) {
			s.start(fmt.Sprint("new-", i), p)
			time.Sleep(10 * time.Second)
			stop(old)
		}
	}
}

// restartInPlace restarts four workers in turn under their names, as a StatefulSet does.
func restartInPlace(s *service) {
	for _, old := range s.running(4, program{load: quick}) {
		time.Sleep(15 * time.Second)
		stop(old)
		time.Sleep(2 * time.Second)
		s.start(old.name, old.program)
	}
}

// blueGreen stops four workers when only the first of their four replacements has opened a shard.
func blueGreen(p program) func(*service) {
	return func(s *service) {
		old := s.running(4, p)
		s.startEvery(1600*time.Millisecond, "new", 4, p)
		stop(old...)
	}
}

// scaleUpAndDeath kills one of two workers while six new ones load their first shards.
func scaleUpAndDeath(s *service) {
	p := program{load: takes(30 * time.Second)}
	old := s.running(2, p)
	s.startAll("new", 6, p)
	time.Sleep(5 * time.Second)
	kill(old[0])
}

// scaleUpAndDown adds three workers of twice the weight to three, and removes two of them before the shares are even.
func scaleUpAndDown(s *service) {
	p := program{load: oneInEightTakes(10 * time.Second)}
	s.running(3, p)
	p.weight = 2
	added := s.startAll("new", 3, p)
	time.Sleep(15 * time.Second)
	stop(added[1:]...)
}

// lostZone loses one of three zones for 20 s. The other two have barely enough room.
func lostZone(s *service) {
	in := func(zone string) []*worker {
		return s.startAll(zone, 2, program{load: takes(2 * time.Second), zone: zone, capacity: 25})
	}
	s.spreadOverZones()
	lost := in("a")
	in("b")
	in("c")
	s.settle()
	kill(lost...)
	s.endFault(20 * time.Second)
	in("a")
}

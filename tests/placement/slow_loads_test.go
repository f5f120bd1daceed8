package placement_test

import "time"

// In these situations, every load succeeds, but loads wait for each other or take minutes.
var slowLoads = []situation{
	{name: "queued-early-worker", shards: 256, script: earlyWorker},
}

// earlyWorker starts one of eight workers five seconds early. Alone it needs 128 s for all shards, and together they need 16 s.
func earlyWorker(s *service) {
	p := program{load: takes(2 * time.Second), atOnce: 4}
	s.start("early", p)
	time.Sleep(5 * time.Second)
	s.startAll("late", 7, p)
}

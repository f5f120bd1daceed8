package main

import (
	"slices"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/core"
)

// pooled kills the leader of some pooled shards. The entry that ends its session elects one batch, and the others are queued.
func pooled(b *bench) {
	systems, sizes := b.meshSystems(), []int{core.ShardBatch, b.size(core.MaxLeads, 4096)}
	if b.mesh.shards > 0 {
		sizes = []int{b.mesh.shards}
	}
	for _, shards := range sizes {
		for _, s := range slices.Repeat(systems, b.times(3, 1)) {
			b.pooledDeath(s, shards)
			b.cleanUp()
		}
	}
}

func (b *bench) pooledDeath(s *system, shards int) {
	const set, workers = core.KindShard + "/pool", 10
	c := b.startMeshNodes(s, loggedCallers)
	beside := newLeaders(b, c, core.DefaultTTL, unrelatedLeaders)
	c.declare(set, shards)
	holder := hold(b, post{c.pass("holder", core.DefaultTTL), set, shards}, nil)
	taken := newActs(shards)
	for i := range workers {
		b.join(c, "worker-"+strconv.Itoa(i), core.DefaultTTL).stand(set, taken)
	}
	time.Sleep(core.ColdStart) // new workers would leave the shards to others that may be starting
	beside.refresh()
	beside.look()

	killed := time.Now()
	holder.Kill()
	var gaps []time.Duration
	for _, t := range taken {
		gaps = append(gaps, next("a successor", t).Sub(killed))
	}
	if slices.Sort(gaps); b.tooEarly(killed, killed.Add(gaps[0])) {
		return
	}
	add := func(f figure, v ...float64) {
		f.What, f.By, f.At = "leader killed, "+f.What, "shards", float64(shards)
		b.report.add(s.name, f, v...)
	}
	inTime, _ := slices.BinarySearch(gaps, core.DefaultMaxElectionWindow)
	add(figure{What: "until the first re-election", Unit: "ms"}, ms(gaps[0]))
	add(figure{What: "until the last re-election", Unit: "ms"}, ms(gaps[shards-1]))
	add(figure{What: "from the first re-election to the last", Unit: "ms"}, ms(gaps[shards-1]-gaps[0]))
	add(figure{What: "led again within 5 s", Unit: "shards", Higher: true}, float64(inTime))
	add(figure{What: "healthy leaders deposed", Unit: "%"}, beside.deposed()...)
}

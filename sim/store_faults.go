package sim

import (
	"time"

	corestore "github.com/omnirelay/leadership/core/store"
)

// pause stops the primary for a while. It executes calls that arrived meanwhile when it
// continues.
func (s *store) pause(d time.Duration) {
	v := s.main()
	v.until = max(v.until, s.w.Now+int64(d))
}

// crash stops the primary. It restarts after a while with everything that it acknowledged.
func (s *store) crash(down time.Duration) {
	v := s.main()
	if !v.up {
		return
	}
	v.end()
	s.w.stats.StoreRestarts++
	s.w.After(down, func() {
		v.up = true
		if !s.w.scenario.Store.KeepsIdentity {
			v.Identity = s.newIdentity()
		}
		s.w.tracef("", "the store is back as %s", v.Identity)
		s.w.healthChanged()
	})
	s.w.healthChanged()
}

// end ends a server's process.
func (v *storeServer) end() {
	v.up, v.until = false, 0
	v.s.aloneAt = v.s.w.Now
	v.life++
}

// failOver makes the other machine the primary, from a copy that misses the last changes. The
// old primary may keep running for a while, and some clients still use it then.
func (s *store) failOver(missing int, outlives time.Duration) {
	old, successor := s.main(), s.servers[1-s.primary]
	if !old.up || successor.up {
		return
	}
	missing = min(missing, len(old.past))
	successor.Memory = old.Clone()
	if missing > 0 {
		successor.Memory = old.past[len(old.past)-missing].Clone()
		s.lossy = true
	}
	s.primary = 1 - s.primary
	successor.up, successor.past, successor.Identity = true, nil, s.newIdentity()
	s.w.stats.StoreFailOvers++
	s.w.tracef("", "the store fails over to %s, %d changes behind, at %+v instead of %+v", successor.Identity, missing, successor.position(), old.position())
	s.cutTrail(successor)
	if s.rng.IntN(3) == 0 {
		outlives = 0
	}
	s.forked = s.forked || missing > 0 || outlives > 0
	if outlives == 0 {
		old.end()
	} else {
		s.strand(old, outlives)
	}
	s.w.health.majorities = nil // it troubled all replicas, however short it was
	s.w.healthChanged()
}

// strand leaves some clients on a superseded server until that stops.
func (s *store) strand(old *storeServer, outlives time.Duration) {
	for _, r := range s.w.replicas {
		r.client.toOldStore = s.rng.IntN(2) == 0
		s.w.After(time.Duration(s.rng.Int64N(int64(outlives))), func() { r.client.toOldStore = false })
	}
	flaps := s.rng.IntN(2)
	s.flapping += flaps
	life := old.life
	s.w.After(outlives, func() {
		s.flapping -= flaps
		if old.life == life {
			old.end()
		}
		for _, r := range s.w.replicas {
			r.client.toOldStore = false
		}
		s.w.healthChanged()
	})
}

// cutTrail drops the published records that the new primary does not have.
func (s *store) cutTrail(v *storeServer) {
	reply := v.do(&corestore.Call{Fetch: &corestore.Fetch{After: v.position().Last}})
	s.trail = s.trail[:min(len(s.trail), int(reply.Published))]
}

package sim

import corestore "github.com/omnirelay/leadership/core/store"

// storeHealthy reports whether the store is untouched and serves a set of replicas, and no
// replica outside the set can lead the log.
func (w *World) storeHealthy(set uint) bool {
	s := w.store
	v := s.main()
	if !v.up || w.Now < v.until || s.slow > 0 || s.flapping > 0 {
		return false
	}
	lead := v.lead()
	if lead.GetClosed() != "" || s.beginningLost || s.lossy && lead == nil {
		return false
	}
	if lead.GetIdentity() != v.Identity && (s.wiped || set != 1<<len(w.replicas)-1) {
		return false // every replica must find its mark on the server first
	}
	for i, r := range w.replicas {
		if lead.GetIdentity() != v.Identity && lead.GetGeneration() > 0 && !r.disk.mark.GetWitness() {
			return false // it lost its mark before the jump, and the failover came before it had a new one
		}
		served := !r.client.toOldStore && w.network.Open(r.at, v.at) && !r.attestedPast(v)
		switch within := set&(1<<i) != 0; {
		case within && !served:
			return false
		case !within && r.Up && !r.Paused && served:
			return false
		}
	}
	return true
}

// attestedPast reports whether the log was accepted on v, but the replica's disk holds a later attestation, or one for
// another server in the same round. That can happen during two failovers. The replica must then distrust v until the
// log is accepted on a later server, or an operator advances the fencing counter.
func (r *replica) attestedPast(v *storeServer) bool {
	return distrusts(r.disk.mark, &corestore.Reply{Lead: v.lead(), Identity: v.Identity})
}

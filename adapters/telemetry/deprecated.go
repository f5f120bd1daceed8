package telemetry

import "github.com/omnirelay/leadership/core/replica"

// oldStatus adds a metric under the name that it had in release 0.1.
//
// Deprecated: use mesh_leadership_registrar_terms_total.
func (r *reading) oldStatus(s replica.Status) {
	r.one("offices_total", "Deprecated: use mesh_leadership_registrar_terms_total, which has the same value.", s.TermsLed)
}

// oldGossip keeps a metric of release 0.1, so that queries which use it still return data.
//
// Deprecated: claims travel in keepalives, so gossip has none to count.
func (r *reading) oldGossip() {
	r.by("kind", "words_total", "Deprecated: leadership claims carried by gossip. Always 0, because claims travel in keepalives.",
		series{"told": 0, "heard": 0, "repeated": 0})
}

package telemetry

import (
	"github.com/omnirelay/leadership/adapters/gossip"
	"github.com/omnirelay/leadership/core"
)

// WatchGossip adds the metrics of gossip, all at 0 while stats returns nothing. stats is
// asked whenever the metrics are read. It is called once.
func (m *Metrics) WatchGossip(stats func() gossip.Stats) {
	m.registry.MustRegister(collector{"mesh_gossip", func(r *reading) {
		s := stats()
		r.by("direction", "bytes_total", "Bytes of gossip.", series{"sent": s.SentBytes, "received": s.ReceivedBytes})
		r.by("direction", "packets_total", "Packets of gossip, and pieces of full exchanges.", series{"sent": s.SentPackets, "received": s.ReceivedPackets})
		r.by("outcome", "probes_total", "Probes of watched members. Those that are unsure do not count, as this process was late itself.",
			series{"answered": s.ProbesAnswered, "missed": s.ProbesMissed, "unsure": s.ProbesUnsure})
		r.one("suspicions_total", "Times a member became suspect.", s.Suspicions)
		r.one("recoveries_total", "Times a suspect answered after all.", s.Recoveries)
		r.by("outcome", "joins_total", "Full exchanges with seeds.", series{"ok": s.Joins, "failed": s.JoinsFailed})
		r.one("conflicts_total", "Messages of another process under a member id that is taken.", s.Conflicts)
		r.by("outcome", "key_reloads_total", "Times the key file was read again.", series{"ok": s.KeyReloads, "failed": s.KeyReloadsFailed})
		r.by("status", "members", "Members that gossip knows, this one among them, by what it believes of them.",
			series{"alive": s.Members[core.HealthAlive], "suspect": s.Members[core.HealthSuspect], "dead": s.Members[core.HealthDead], "left": s.Members[core.HealthLeft]})
		no := s.Refused
		r.by("reason", "refused_total", "Gossip packets, connections and members that were refused. A rising key count means that the nodes' key files differ. The reason stale is always 0.",
			series{"key": no.Key, "label": no.Label, "cluster": no.Cluster, "metadata": no.Metadata, "full": no.Full, "ended": no.Ended, "malformed": no.Malformed, "busy": no.Busy, "stale": 0})
		r.oldGossip()
		r.one("watched", "Members that are probed closely.", s.Watched)
		r.one("keys", "Keys in the keyring; 0: nothing is encrypted.", s.Keys)
		r.one("health_score", "How late this process is with its own probes; 0 is well.", s.HealthScore)
	}})
}

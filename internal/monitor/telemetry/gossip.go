package telemetry

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/gossip"
)

// WatchGossip adds the metrics of gossip, all at 0 while stats returns nothing. stats is
// asked whenever the metrics are read. It is called once.
func (m *Metrics) WatchGossip(stats func() gossip.Stats) {
	m.registry.MustRegister(collector{"mesh_gossip", func(r *reading) {
		s := stats()
		r.by("direction", "bytes_total", "Bytes of gossip traffic.", series{"sent": s.SentBytes, "received": s.ReceivedBytes})
		r.by("direction", "packets_total", "Gossip packets, plus the reads and writes of full state exchanges over TCP.", series{"sent": s.SentPackets, "received": s.ReceivedPackets})
		r.by("outcome", "probes_total", "Probes of watched members. A probe is unsure, and is ignored, if this process was itself running late.",
			series{"answered": s.ProbesAnswered, "missed": s.ProbesMissed, "unsure": s.ProbesUnsure})
		r.one("suspicions_total", "Times a member became suspect.", s.Suspicions)
		r.one("recoveries_total", "Times a suspect member answered again.", s.Recoveries)
		r.by("outcome", "joins_total", "Attempts to exchange the full state with a seed.", series{"ok": s.Joins, "failed": s.JoinsFailed})
		r.one("conflicts_total", "Messages from a second process that uses an existing member id.", s.Conflicts)
		r.by("outcome", "key_reloads_total", "Reloads of the gossip key file.", series{"ok": s.KeyReloads, "failed": s.KeyReloadsFailed})
		r.by("status", "members", "Members known to gossip, including this node.",
			series{"alive": s.Members[core.HealthAlive], "suspect": s.Members[core.HealthSuspect], "dead": s.Members[core.HealthDead], "left": s.Members[core.HealthLeft]})
		no := s.Refused
		r.by("reason", "refused_total", "Gossip packets, connections and members that were refused. A rising key count means that the nodes' key files differ.",
			series{"key": no.Key, "label": no.Label, "cluster": no.Cluster, "metadata": no.Metadata, "full": no.Full, "ended": no.Ended, "malformed": no.Malformed, "busy": no.Busy})
		r.one("watched", "Members that are probed every watchPeriod, because they lead or campaign for a scope with fast failover.", s.Watched)
		r.one("keys", "Gossip keys in use. 0 means that gossip is disabled or unencrypted.", s.Keys)
		r.one("health_score", "How far this process is behind with its own probes. 0 is healthy.", s.HealthScore)
	}})
}

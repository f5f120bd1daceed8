package telemetry

import (
	"cmp"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

// readView reports the node's state and its copy of the registry. It examines the scopes after it has released the lock.
func (m *Metrics) readView(r *reading) {
	var census *registry.Census
	var jobs *registry.JobListing
	var look *health.Look
	var asked int
	var storeFails bool // leases end meanwhile, and nobody can record that
	m.o.View(func(g *registry.Registry, s replica.Status) {
		look, census, jobs = m.health.Look(g, s), g.Census(time.Now().UnixNano()), g.ListJobs()
		storeFails = s.NotReadyCode.BlamesStore()
		r.one("revision", "The registry's revision.", g.Revision())
		r.one("ready", "1 while this node serves, 0 while it may be stale.", truth(s.Ready))
		r.one("protocol_version", "The cluster's active protocol version.", uint64(s.Version))
		r.counts(g)
		asked = g.Asked()
		if !m.o.Direct {
			r.status(s)
			r.log(g)
			r.reachability(g, s)
		}
	})
	r.handovers(asked, census)
	if !storeFails {
		r.census(census, look, m.o.LeaderSeries)
	}
	r.jobs(jobs, m.o.LeaderSeries)
	if m.o.CertificateEnds != nil {
		r.one("certificate_expiry_timestamp_seconds", "When this node's certificate expires, in Unix time.", uint64(m.o.CertificateEnds().Unix()))
	}
}

func (r *reading) status(s replica.Status) {
	r.one("registrar", "1 while this node leads the log.", truth(s.IsRegistrar))
	r.one("forming", "1 while elections wait for the first members, or for old leases to expire.", truth(s.Forming))
	r.one("raft_term", "The log's term, which rises with each new registrar.", s.RaftTerm)
	r.one("applied_index", "Index of the last applied log entry.", s.Applied)
	r.one("committed_index", "Index of the last entry known to be committed.", s.Committed)
	r.one("pending_requests", "Write requests waiting to be committed.", uint64(s.PendingRequests))
	r.one("attached_members", "Members connected to this node.", uint64(s.AttachedMembers))
	r.one("snapshot_installs_total", "Snapshots received and installed.", s.SnapshotInstalls)
	r.one("checkpoints_total", "Snapshots taken.", s.Checkpoints)
	r.one("campaigns_total", "Campaigns to become the registrar.", s.Campaigns)
	r.one("registrar_terms_total", "Times this node became registrar.", s.TermsLed)
	r.one("lagging", "1 while the main loop runs late over a quarter of the time.", truth(s.Lagging))
	r.duration("fast_heartbeat_interval_seconds", "The registrar's heartbeat interval while short leases speed it up, or 0.", s.Pace.Heartbeat)
	r.duration("heartbeat_backoff_seconds", "Shortest heartbeat interval that recent pauses and slow writes allow, or 0.", s.Backoff)
	r.duration("raft_round_trip_seconds", "Average time in which a Raft majority answers the registrar, or 0.", s.Pace.RoundTrip)
}

func (r *reading) counts(g *registry.Registry) {
	sessions, _, _ := g.Count()
	r.one("sessions", "Live sessions.", uint64(sessions))
	r.by("state", "members", "Members excluded from elections by an operator or by gossip. cordoned includes draining.",
		series{"cordoned": uint64(len(g.Cordoned())), "draining": uint64(len(g.Draining())), "ineligible": uint64(len(g.Observed()))})
}

func (r *reading) handovers(asked int, census *registry.Census) {
	handovers := series{"asked": uint64(asked), "stuck": 0}
	for _, member := range census.Draining() {
		handovers["stuck"] += uint64(member.Stuck)
	}
	r.by("state", "handovers", "Pending handovers. stuck: nobody can succeed a draining leader.", handovers)
}

func (r *reading) log(g *registry.Registry) {
	r.one("history_records", "Audit records in memory, from which event streams can resume.", uint64(g.History().Len()))
	nodes := series{}
	for _, n := range g.Nodes() {
		nodes[n.Stage.String()]++
	}
	r.by("stage", "nodes", "Nodes that store the registry.", series{"learner": nodes["learner"], "voter": nodes["voter"], "leaving": nodes["leaving"]})
}

func (r *reading) reachability(g *registry.Registry, s replica.Status) {
	reachable := r.family("node_reachable", "1 if the registrar has recently heard from a node. Only a Raft registrar exports it.", "peer", "stage")
	for _, n := range g.Nodes() {
		for _, progress := range s.Nodes {
			if progress.ID == n.ID {
				reachable(truth(progress.Active), cmp.Or(n.Name, strconv.FormatUint(uint64(n.ID), 10)), n.Stage.String())
			}
		}
	}
}

func truth(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

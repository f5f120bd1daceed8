package telemetry

import (
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// readView tells what a node has of the registry, and how it fares. It takes no more than counts
// and a listing under the lock.
func (m *Metrics) readView(r *reading) {
	var listing *registry.Listing
	m.o.View(func(g *registry.Registry, s replica.Status) {
		listing = g.List()
		r.status(s)
		r.oldStatus(s)
		r.counts(g)
	})
	tokens := listing.Tokens()
	shown := min(len(tokens), m.o.LeaderSeries)
	leader := r.family("leader", "1 for the current leader of each scope, as this node's copy has it.", "scope", "scope_kind", "leader")
	for _, t := range tokens[:shown] {
		leader(1, t.Scope, t.ScopeKind, t.LeaderID)
	}
	r.one("leader_series_omitted", "Led scopes without a series in mesh_leadership_leader, as its number is bounded.", uint64(len(tokens)-shown))
	if m.o.CertificateEnds != nil {
		r.one("certificate_expiry_timestamp_seconds", "When this node's certificate expires, in Unix time.", uint64(m.o.CertificateEnds().Unix()))
	}
}

func (r *reading) status(s replica.Status) {
	r.one("ready", "1 while this node can vouch for its copy.", truth(s.Ready))
	r.one("registrar", "1 while this node is the registrar.", truth(s.IsRegistrar))
	r.one("forming", "1 while elections wait for the first members.", truth(s.Forming))
	r.one("raft_term", "Term of the log.", s.RaftTerm)
	r.one("applied_index", "Last log entry applied: the revision of this node's copy.", s.Applied)
	r.one("committed_index", "Last log entry known to be committed.", s.Committed)
	r.one("protocol_version", "Command schema in force.", uint64(s.Version))
	r.one("pending_requests", "Commands this node waits for.", uint64(s.PendingRequests))
	r.one("attached_members", "Members connected to this node.", uint64(s.AttachedMembers))
	r.one("snapshot_installs_total", "Snapshots received and installed.", s.SnapshotInstalls)
	r.one("checkpoints_total", "Snapshots taken of the own state.", s.Checkpoints)
	r.one("campaigns_total", "Times this node stood for registrar.", s.Campaigns)
	r.one("registrar_terms_total", "Times this node became registrar.", s.TermsLed)
}

func (r *reading) counts(g *registry.Registry) {
	sessions, scopes, vacant := g.Count()
	r.one("sessions", "Live sessions.", uint64(sessions))
	r.one("history_records", "Records that streams can resume from.", uint64(g.History().Len()))
	r.by("state", "scopes", "Declared scopes.", series{"led": uint64(scopes - vacant), "unled": uint64(vacant)})
	r.by("state", "members", "Members kept from being elected: cordoned by an operator, draining among these; ineligible by what gossip says.",
		series{"cordoned": uint64(len(g.Cordoned())), "draining": uint64(len(g.Draining())), "ineligible": uint64(len(g.Observed()))})
	handovers := series{"asked": uint64(g.Asked()), "stuck": 0}
	for _, id := range g.Draining() {
		handovers["stuck"] += uint64(g.Member(id).Stuck)
	}
	r.by("state", "handovers", "Scopes on their way: asked of their holder; stuck with a draining member, as nobody else can lead them at the moment.", handovers)
	nodes := series{}
	for _, n := range g.Nodes() {
		nodes[n.Stage.String()]++
	}
	r.by("stage", "nodes", "Nodes that keep the registry.", series{"learner": nodes["learner"], "voter": nodes["voter"], "leaving": nodes["leaving"]})
}

func truth(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

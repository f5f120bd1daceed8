package service

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/server/explain"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxAiling is how many items each list of a status has.
const maxAiling = 20

// maxFoundScopes is how many scopes have their own finding with each code.
const maxFoundScopes = 1000

// ReadStatus tells what this node knows, whether or not it can vouch for that.
func (s *Server) ReadStatus(ctx context.Context, _ *controlpb.ReadStatusRequest) (*controlpb.ReadStatusResponse, error) {
	if err := bulk.Acquire(ctx, bulk.Status); err != nil {
		return nil, err
	}
	return s.status(ctx, maxAiling, maxFoundScopes), nil
}

// Status returns the status for the metrics, which anyone may be allowed to read. It names at most limit jobs and scopes with each trouble.
func (s *Server) Status(limit int) *controlpb.ReadStatusResponse {
	return s.status(access.WithCaller(context.Background(), access.Caller{Anonymous: true}), limit, limit)
}

func (s *Server) status(ctx context.Context, maxJobs, maxScopes int) *controlpb.ReadStatusResponse {
	answer := &controlpb.ReadStatusResponse{Node: s.o.NodeID, ClusterId: s.o.Cluster, Store: s.o.Store}
	answer.ReachedLimits = s.reachedLimits()
	s.addCertificates(access.CallerFrom(ctx), answer)
	gossip := s.gossiped()
	answer.TrustProblems = s.trustProblems(access.CallerFrom(ctx))
	var jobs *registry.JobListing
	var census *registry.Census
	var look *health.Look
	var datesJobs bool // this replica's clock decides which periods have begun
	s.o.Source.View(func(g *registry.Registry, st replica.Status) {
		jobs, census, look = g.ListJobs().WithClocks(health.ClockShift), g.Census(time.Now().UnixNano()), cmp.Or(s.o.Health, &health.Watch{}).Look(g, st)
		answer.Stale, answer.Revision = st.NotReadyReason, g.Revision()
		datesJobs = st.Ready && (st.IsRegistrar || g.ClusterID() == core.DirectCluster)
		if g.Wait() > 0 {
			answer.ElectionWait = durationpb.New(g.Wait())
		}
		for _, n := range g.Nodes() {
			row := withReachability(nodeProto(n, &st), g)
			row.Machine = health.MachineOf(g, n.Name)
			answer.Nodes = append(answer.Nodes, row)
		}
		answer.Removed = g.RemovedNodes()
		s.addScopes(g, answer)
		addPeers(g, gossip, answer)
		s.addProcesses(g, answer)
		if st.Ready {
			answer.Findings = health.StuckDrains(g, maxAiling)
		}
	})
	s.addSummary(census, look.Visitor(), answer)
	answer.Findings = slices.Concat(look.Findings(s.o.NodeID, maxScopes), s.storeFindings(), answer.Findings)
	problems := jobs.Problems(time.Now().UnixNano())
	answer.JobProblemCount, answer.JobProblems = uint32(len(problems)), wire.JobProblemsProto(problems[:min(len(problems), maxJobs)])
	if answer.Stale == "" {
		answer.Findings = append(answer.Findings, health.OverdueJobs(jobs, answer.JobProblems)...)
	}
	if s.jobs.AtRisk(jobs) {
		answer.Findings = append(answer.Findings, health.VolatileStore())
	}
	if datesJobs {
		answer.Findings = append(answer.Findings, health.BlockedJobs(jobs, maxJobs)...)
	}
	answer.Load = s.loadProto(ctx)
	return answer
}

// addScopes adds the scopes that need attention to a status.
func (s *Server) addScopes(g *registry.Registry, answer *controlpb.ReadStatusResponse) {
	handovers, byNodes := g.HandOvers(maxAiling), s.newNodeLed(g)
	answer.HandOvers = scopeProtos(handovers, detailsOf(g, handovers, byNodes))

	cordoned := g.CordonedScopes()
	answer.ScopeCordonCount = uint32(len(cordoned))
	for _, id := range cordoned[:min(len(cordoned), maxAiling)] {
		answer.ScopeCordons = append(answer.ScopeCordons, scopeCordonOf(g, id))
	}

	led := byNodes.all(g)
	slices.SortFunc(led, func(a, b *controlpb.NodeLeadership) int { return cmp.Compare(a.Scope, b.Scope) })
	answer.LedByNodeCount, answer.LedByNode = uint32(len(led)), led[:min(len(led), maxAiling)]

	for _, a := range g.OrphanedAssignments(maxAiling, time.Now().UnixNano()) {
		answer.OrphanedAssignments = append(answer.OrphanedAssignments, assignmentProto(a))
	}
	unmet, count := g.NotableAssignments(maxAiling, time.Now().UnixNano())
	answer.UnmetAssignmentCount = uint32(count)
	for _, a := range unmet {
		answer.UnmetAssignments = append(answer.UnmetAssignments, assignmentProto(a))
	}
}

// addPeers adds the members to a status. Those that have failed come first, so that a large drain does not hide them.
func addPeers(g *registry.Registry, gossip map[string]*controlpb.Peer, answer *controlpb.ReadStatusResponse) {
	cordoned := g.Cordoned()
	var failed, others []string
	for _, id := range knownMembers(g, gossip) {
		answer.Members++
		_, out := slices.BinarySearch(cordoned, id)
		switch health := memberHealth(g, id, gossip[id].GetStatus()); {
		case health == core.HealthSuspect.String(), health == core.HealthDead.String():
			failed = append(failed, id)
		case out, health != core.HealthAlive.String():
			others = append(others, id)
		}
	}
	ailing := slices.Concat(failed, others)
	answer.AilingMembers = uint32(len(ailing))
	for _, id := range ailing[:min(len(ailing), maxAiling)] {
		answer.Ailing = append(answer.Ailing, peerOf(g, id, gossip[id]))
	}
}

// addProcesses adds the processes and the drained zones to a status. Sessions with the same name count as one process.
// Unresponsive processes come first.
func (s *Server) addProcesses(g *registry.Registry, answer *controlpb.ReadStatusResponse) {
	sessions := g.Sessions()
	ailing := map[[2]string]bool{} // by member and process
	var silent, alive []int
	for i, session := range sessions {
		if sessionHealth(session) == core.HealthAlive {
			alive = append(alive, i)
		} else {
			silent = append(silent, i)
		}
	}
	for _, i := range slices.Concat(silent, alive) {
		session := sessions[i]
		id := [2]string{session.MemberID, session.Process}
		if ailing[id] {
			continue
		}
		if ailing[id] = sessionHealth(session) != core.HealthAlive || explain.Ineligible(session) != ""; !ailing[id] {
			continue
		}
		answer.AilingProcessCount++
		if len(answer.AilingProcesses) < maxAiling {
			answer.AilingProcesses = append(answer.AilingProcesses, s.processProto(g, session))
		}
	}
	answer.Processes, answer.DrainedZones = uint32(len(ailing)), zonesOf(sessions, g.GroupCordons(), "")
}

// withReachability completes what only a Raft registrar knows at first hand. The registrar hears from a node as long
// as the node's own member renews its session, and every node knows the sessions.
func withReachability(n *controlpb.Node, g *registry.Registry) *controlpb.Node {
	if sessions := g.SessionsOf(n.GetName()); n.Reachable == nil && len(sessions) > 0 {
		n.Reachable = new(slices.ContainsFunc(sessions, func(id core.SessionID) bool {
			session, live := g.Session(id)
			return live && sessionHealth(session) == core.HealthAlive
		}))
	}
	return n
}

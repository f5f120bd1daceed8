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
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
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
	var all *roll
	var handovers []registry.ScopeStatus
	var drained []string
	var look *health.Look
	var ready bool
	var datesJobs bool // this replica's clock decides which periods have begun
	s.o.Source.View(func(g *registry.Registry, st replica.Status) {
		jobs, all, look = g.ListJobs().WithClocks(health.ClockShift), s.rollOf(g), cmp.Or(s.o.Health, &health.Watch{}).Look(g, st)
		answer.Stale, answer.StaleCode, answer.Revision = st.NotReadyReason, string(st.NotReadyCode), g.Revision()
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
		addScopeCordons(g, answer)
		ready, drained = st.Ready, cordonedLabels(g)
	})
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) { handovers = g.HandOvers(maxAiling) })
	answer.HandOvers, answer.DrainedZones = s.describeScopes(handovers), zonesOf(all.sessions, drained, "")
	s.addAssignments(all.census, answer)
	addPeers(all, gossip, answer)
	addProcesses(all, answer)
	if ready {
		answer.Findings = health.StuckDrains(all.census, maxAiling)
	}
	s.addSummary(all, look.Visitor(), answer)
	answer.Findings = slices.Concat(look.Findings(s.o.NodeID, maxScopes), s.storeFindings(), answer.Findings)
	problems := look.JobProblems(jobs)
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
	answer.Findings, answer.Load = look.WithoutBackupJob(answer.Findings), s.loadProto(ctx)
	if s.o.Cluster != core.DirectCluster {
		answer.Backup = look.Backup()
	}
	return answer
}

func addScopeCordons(g *registry.Registry, answer *controlpb.ReadStatusResponse) {
	cordoned := g.CordonedScopes()
	answer.ScopeCordonCount = uint32(len(cordoned))
	for _, id := range cordoned[:min(len(cordoned), maxAiling)] {
		answer.ScopeCordons = append(answer.ScopeCordons, scopeCordonOf(g, id))
	}
}

// addAssignments adds the assignments that need attention to a status.
func (s *Server) addAssignments(census *registry.Census, answer *controlpb.ReadStatusResponse) {
	review := census.ReviewAssignments(maxAiling)
	eachInSlices(s, review.Scopes, review.Examiner)
	for _, a := range review.Orphaned {
		answer.OrphanedAssignments = append(answer.OrphanedAssignments, assignmentProto(a))
	}
	answer.UnmetAssignmentCount = uint32(review.Unmet)
	eachInSlices(s, review.FirstUnmet(), func(g *registry.Registry) func(string) int {
		return func(id string) int {
			a, _ := g.Assignment(id, time.Now().UnixNano())
			if a.Unmet == "" { // it has been met or removed meanwhile
				answer.UnmetAssignmentCount--
			} else {
				answer.UnmetAssignments = append(answer.UnmetAssignments, assignmentProto(a))
			}
			return a.Assignees
		}
	})
}

// addPeers adds the members to a status. Those that have failed come first, so that a large drain does not hide them.
func addPeers(r *roll, gossip map[string]*controlpb.Peer, answer *controlpb.ReadStatusResponse) {
	cordoned, sessions := r.census.Cordoned(), r.byMember()
	var failed, others []string
	for _, id := range knownMembers(r, gossip) {
		answer.Members++
		_, out := slices.BinarySearch(cordoned, id)
		switch health := memberHealth(sessions[id], gossip[id].GetStatus()); {
		case health == core.HealthSuspect.String(), health == core.HealthDead.String():
			failed = append(failed, id)
		case out, health != core.HealthAlive.String():
			others = append(others, id)
		}
	}
	ailing := slices.Concat(failed, others)
	answer.AilingMembers, answer.Ailing = uint32(len(ailing)), r.peers(ailing[:min(len(ailing), maxAiling)], gossip)
}

// addProcesses adds the processes to a status. Sessions with the same name count as one process.
// Unresponsive processes come first.
func addProcesses(r *roll, answer *controlpb.ReadStatusResponse) {
	sessions := r.sessions
	var shown []registry.SessionStatus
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
		if len(shown) < maxAiling {
			shown = append(shown, session)
		}
	}
	answer.Processes, answer.AilingProcesses = uint32(len(ailing)), r.processes(shown)
}

// withReachability completes what only a Raft registrar knows at first hand. The registrar hears from a node as long
// as the node's own member renews its session, and every node knows the sessions. The session of a backup
// does not count, because a node without one would then seem to be down.
func withReachability(n *controlpb.Node, g *registry.Registry) *controlpb.Node {
	if n.Reachable != nil {
		return n
	}
	for _, id := range g.SessionsOf(n.GetName()) {
		if session, live := g.Session(id); session.Process != backupjob.Process {
			n.Reachable = new(n.GetReachable() || live && sessionHealth(session) == core.HealthAlive)
		}
	}
	return n
}

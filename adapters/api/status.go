package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/health"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxAiling is how many vacancies and ailing members a status names.
const maxAiling = 20

// ReadStatus tells what this node knows, whether or not it can vouch for that.
func (s *Server) ReadStatus(context.Context, *controlpb.ReadStatusRequest) (*controlpb.ReadStatusResponse, error) {
	answer := &controlpb.ReadStatusResponse{Node: s.o.NodeID, ClusterId: s.o.Cluster, Store: s.o.Store}
	members := ifSet(s.o.Peers)
	slices.SortFunc(members, func(a, b *controlpb.Peer) int { return cmp.Compare(a.Id, b.Id) })
	var jobs *registry.JobListing
	s.o.Source.View(func(g *registry.Registry, st replica.Status) {
		jobs = g.ListJobs()
		_, scopes, vacant := g.Count()
		answer.Stale, answer.Revision, answer.Scopes, answer.VacantScopes = st.NotReadyReason, g.Revision(), uint32(scopes), uint32(vacant-g.IdleScopes())
		answer.IdleScopes = uint32(g.IdleScopes())
		if g.Wait() > 0 {
			answer.ElectionWait = durationpb.New(g.Wait())
		}
		for _, n := range g.Nodes() {
			answer.Nodes = append(answer.Nodes, withReachability(nodeProto(n, &st), g))
		}
		vacancies := g.Vacancies(maxAiling)
		g.ExplainVacancies(vacancies)
		for _, v := range vacancies {
			answer.Vacancies = append(answer.Vacancies, wire.ScopeProto(v))
		}
		for _, s := range g.HandOvers(maxAiling) {
			answer.HandOvers = append(answer.HandOvers, wire.ScopeProto(s))
		}
		cordoned := g.Cordoned()
		for _, m := range members {
			answer.Members++
			if _, out := slices.BinarySearch(cordoned, m.Id); m.Status == "alive" && !out {
				continue
			}
			if answer.AilingMembers++; len(answer.Ailing) < maxAiling {
				p := proto.CloneOf(m)
				registered(p, g)
				answer.Ailing = append(answer.Ailing, p)
			}
		}
	})
	problems := jobs.Problems(time.Now().UnixNano())
	answer.JobProblemCount, answer.JobProblems = uint32(len(problems)), wire.JobProblemsProto(problems[:min(len(problems), maxAiling)])
	return answer, nil
}

// withReachability completes what only a Raft registrar knows at first hand. The registrar hears from a node as long
// as the node's own member renews its session, and every node knows the sessions.
func withReachability(n *controlpb.Node, g *registry.Registry) *controlpb.Node {
	if sessions := g.SessionsOf(n.GetName()); n.Reachable == nil && len(sessions) > 0 {
		n.Reachable = new(slices.ContainsFunc(sessions, func(id core.SessionID) bool {
			session, live := g.Session(id)
			return live && !session.Noted
		}))
	}
	return n
}

// verdict gives the page the cluster's health as far as this node knows it. A node has no credential with which to
// ask the others.
func (s *Server) verdict(w http.ResponseWriter, r *request) error {
	status, err := s.ReadStatus(r.Context(), &controlpb.ReadStatusRequest{})
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, health.Advisor{}.Judge([]health.View{{Name: s.o.NodeID, Status: status}}, time.Now()))
	return nil
}

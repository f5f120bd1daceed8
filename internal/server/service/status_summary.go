package service

import (
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxShares is how many shares of processes a status has, over all sets.
const maxShares = 2000

// addSummary adds the counts of scopes, the sets, vacancies, troubled workers and the scopes that nodes lead to a status, and
// shows every scope to visit. The caller must not hold the registry.
func (s *Server) addSummary(r *roll, visit func(*registry.CensusEntry), answer *controlpb.ReadStatusResponse) {
	vacancies := summary.First{N: maxAiling, Order: strings.Compare}
	others := summary.First{N: maxAiling, Order: summary.ByImportance}
	var ledByNodes []string
	sum := summary.Of(r.census, func(e *registry.CensusEntry) {
		if r.nodes[core.SessionID(e.Leader.GetId())] {
			ledByNodes = append(ledByNodes, e.Scope.Spec.Id)
		}
		if visit(e); e.Leader != nil || e.Idle {
			return
		}
		if vacancies.Add(e); summary.SetOf(e.Scope.Spec.Id) == "" {
			others.Add(e)
		}
	})
	answer.Scopes, answer.VacantScopes, answer.IdleScopes = uint32(sum.Led+sum.Unled+sum.Idle), uint32(sum.Unled), uint32(sum.Idle)
	_, rest := sum.OtherUnserved(0)
	answer.OtherFailing = rest.FailingProto()
	sum.LimitShares(maxShares)
	sum.FindSharedAddresses(r.sessions, time.Now())
	answer.Sets, answer.SetCount = sum.Sets, uint32(sum.SetCount)
	answer.Vacancies, answer.OtherVacancies = s.vacancyProtos(vacancies.Sorted()), s.vacancyProtos(others.Sorted())
	addTroubledWorkers(r.census.TroubledWorkers(), answer)
	s.addLedByNodes(ledByNodes, answer)
}

func (s *Server) vacancyProtos(entries []registry.CensusEntry) []*controlpb.Scope {
	var scopes []registry.ScopeStatus
	for _, e := range entries {
		scopes = append(scopes, e.Status())
	}
	return s.describeScopes(scopes)
}

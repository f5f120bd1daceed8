package health

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// WithIdleJobs returns a copy of a status in which the scope of a job counts as idle between runs, even if it is permanent.
// The copy also omits the assignments of jobs to processes that are not running. Failed and overdue jobs remain problems.
// scopes must contain the vacant scopes, of which a status lists only the first.
func WithIdleJobs(status *controlpb.ReadStatusResponse, jobs []*controlpb.Job, scopes []*controlpb.Scope) *controlpb.ReadStatusResponse {
	isJob := map[string]bool{}
	for _, job := range jobs {
		isJob[job.GetScope()] = true
	}
	betweenRuns := func(s *controlpb.Scope) bool {
		return isJob[s.GetId()] && !s.GetIdle() && s.GetVacancy().GetReason() == registry.VacantNobodyStands
	}
	status = proto.CloneOf(status)
	status.Vacancies = slices.DeleteFunc(status.Vacancies, betweenRuns)
	for _, s := range scopes {
		if betweenRuns(s) && int(status.VacantScopes) > len(status.Vacancies) { // scopes may be newer than the status
			status.VacantScopes--
			status.IdleScopes++
		}
	}
	listed := len(status.UnmetAssignments)
	status.UnmetAssignments = slices.DeleteFunc(status.UnmetAssignments, func(x *controlpb.Assignment) bool {
		return isJob[x.GetScope()] && registry.Obstacle(x.GetReason()) == registry.ObstacleAbsent
	})
	status.UnmetAssignmentCount -= min(status.UnmetAssignmentCount, uint32(listed-len(status.UnmetAssignments)))
	return status
}

package service

import (
	"testing"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

func TestAQueuedShardKeepsItsOldReason(t *testing.T) {
	status := registry.ScopeStatus{Spec: &logpb.ScopeSpec{Id: "shard/a/0"}, Vacancy: registry.Vacancy{Reason: registry.VacantStarting, Queued: true}}
	listed := scopeProtos([]registry.ScopeStatus{status}, []scopeDetails{{}})[0].GetVacancy()
	if !listed.GetQueued() || listed.GetReason() != "starting" {
		t.Errorf("it is listed with %v", listed)
	}
}

package service

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// addTroubledWorkers adds the workers that do not open their shards to a status.
func addTroubledWorkers(all []registry.TroubledWorker, answer *controlpb.ReadStatusResponse) {
	for _, w := range all {
		if len(w.Unopened) == 0 {
			answer.FailingWorkerCount++
		}
	}
	for _, w := range all[:min(len(all), maxAiling)] {
		p := &controlpb.TroubledWorker{
			MemberId: w.MemberID, Process: w.Process, UnopenedCount: uint32(len(w.Unopened)), Unopened: w.Unopened[:min(len(w.Unopened), maxAiling)],
		}
		if w.UnopenedFor > 0 {
			p.UnopenedFor = durationpb.New(w.UnopenedFor)
		}
		if w.RetryIn > 0 {
			p.RetryIn = durationpb.New(w.RetryIn)
		}
		answer.TroubledWorkers = append(answer.TroubledWorkers, p)
	}
}

// addAdmission says how a process is admitted to some shards. The middle one stands for them all, because a stray scope below
// a set's prefix usually sorts first or last.
func addAdmission(p *controlpb.Process, g *registry.Registry, scopes []string) {
	if len(scopes) == 0 {
		return
	}
	id, scope := core.SessionID(p.Session), scopes[len(scopes)/2]
	p.Unproven = g.Unproven(id, scope)
	if why := g.HeldBack(id, scope, time.Now().UnixNano()); why != registry.ObstacleOpening {
		p.HeldBack = string(why)
	}
}

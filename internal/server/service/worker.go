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

// addAdmission says how processes are admitted to some shards. The middle one stands for them all, because a stray scope below
// a set's prefix usually sorts first or last.
func (s *Server) addAdmission(processes []*controlpb.Process, scopes []string) {
	if len(scopes) == 0 {
		return
	}
	scope, now := scopes[len(scopes)/2], time.Now().UnixNano()
	eachInSlices(s, processes, func(g *registry.Registry) func(*controlpb.Process) int {
		return func(p *controlpb.Process) int {
			p.Unproven = g.Unproven(core.SessionID(p.Session), scope)
			if why := g.HeldBack(core.SessionID(p.Session), scope, now); why != registry.ObstacleOpening {
				p.HeldBack = string(why)
			}
			return 0
		}
	})
}

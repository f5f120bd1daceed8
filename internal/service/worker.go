package service

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// troubledWorkers lists the workers that do not open their shards, for a status.
func troubledWorkers(g *registry.Registry) (all []*controlpb.TroubledWorker) {
	for _, w := range g.TroubledWorkers(maxAiling, time.Now().UnixNano()) {
		p := &controlpb.TroubledWorker{
			MemberId: w.MemberID, Process: w.Process, UnopenedCount: uint32(len(w.Unopened)), Unopened: w.Unopened[:min(len(w.Unopened), maxAiling)],
		}
		if w.UnopenedFor > 0 {
			p.UnopenedFor = durationpb.New(w.UnopenedFor)
		}
		if w.RetryIn > 0 {
			p.RetryIn = durationpb.New(w.RetryIn)
		}
		all = append(all, p)
	}
	return all
}

// heldBack returns the lasting reason why a session gets no more of some shards. The middle one stands for them all, because
// a stray scope below a set's prefix usually sorts first or last.
func heldBack(g *registry.Registry, id core.SessionID, scopes []string) string {
	if len(scopes) > 0 {
		if why := g.HeldBack(id, scopes[len(scopes)/2], time.Now().UnixNano()); why != registry.ObstacleOpening {
			return string(why)
		}
	}
	return ""
}

func (e *explanation) notOpen() string {
	if !e.status.Opening {
		return ""
	}
	return fmt.Sprintf("%s has not opened the shard after %v, so calls for it wait or fail.",
		leaderName(e.leader), time.Duration(max(0, e.atNs-e.leader.IssuedAtWall)).Round(100*time.Millisecond))
}

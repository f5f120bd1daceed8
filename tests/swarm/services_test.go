package swarm

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

var teamIDs = []string{"billing", "search", "mail"}

func (w *world) startServices(r *rand.Rand) {
	if !w.has(withServices) {
		return
	}
	for _, team := range teamIDs[:1+r.IntN(3)] {
		ids := []string{team + "/eu", team + "/us"}[:1+r.IntN(2)]
		for n := range 1 + r.IntN(3) {
			w.startDaemon(r, upTo(r, oneOf(r, time.Second, storm/2)), team, numbered(team, n), func(p *proc) { p.serve(ids, oneOf[int32](p.r, 0, 0, 1)) })
		}
	}
}

// serve is the main function of a service. Its leaders write to the ledger.
func (p *proc) serve(ids []string, priority int32) {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	var scopes []client.Scope
	for _, id := range ids {
		scopes = append(scopes, client.Scope{ID: id, Priority: priority})
	}
	p.w.with(func() { p.drains = p.w.has(withDrains) && slices.Contains(teamIDs, p.member) })
	p.campaigns(ids, func() error {
		if p.drains {
			return c.RunAndDrain(p.ctx, scopes, 10*time.Second, p.lead)
		}
		return c.Run(p.ctx, scopes, p.lead)
	})
}

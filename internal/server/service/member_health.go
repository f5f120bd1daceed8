package service

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// sessionHealth returns the health of a process. Every health that the API reports starts from this function.
func sessionHealth(session registry.SessionStatus) core.Health {
	if session.Noted {
		return core.HealthSuspect
	}
	return core.HealthAlive
}

// memberHealth returns the health of a member's healthiest process. gossip is this node's report on the member, or
// empty. It decides if the member has no session, or if it is bad news, which gossip learns sooner than the registry.
func memberHealth(sessions []*registry.SessionStatus, gossip string) string {
	switch {
	case gossip != "" && (len(sessions) == 0 || gossip != core.HealthAlive.String()):
		return gossip
	case len(sessions) == 0:
		return statusUnknown
	}
	for _, session := range sessions {
		if sessionHealth(*session) == core.HealthAlive {
			return core.HealthAlive.String()
		}
	}
	return core.HealthSuspect.String()
}

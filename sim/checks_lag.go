package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/sim/check"
)

// checkLoneLag checks [check.LoneLagProperty] in the state that the previous turn has left.
func (m *monitor) checkLoneLag() {
	s := &m.status
	if !s.Lagging || !m.lagsAlone() {
		return
	}
	m.w.probe("a node lags alone")
	if m.speed.overloaded {
		m.broke(check.LoneLagProperty, "tells its members that the cluster is overloaded, but no other node lags")
	}
	if silence := m.began.Sub(m.votes.contact); !m.config.Store && !s.IsRegistrar && s.Registrar != 0 && silence > m.config.ElectionTimeout {
		m.broke(check.LoneLagProperty, "withholds its vote although the registrar has been silent for %v, and no other node lags", silence)
	}
}

// lagsAlone reports whether the replica has no reason to doubt that other nodes keep up.
func (m *monitor) lagsAlone() bool {
	forgotten := m.w.Now - int64(2*m.w.scenario.electionWindow()+m.w.scenario.Network.LateMax)
	if slices.ContainsFunc(m.w.replicas, func(o *replica) bool { return o != m.replica && o.speed.laggedAt > max(forgotten, 0) }) {
		return false
	}
	if m.config.Store {
		return len(m.config.Voters) > 1 && m.unreachableAt <= max(forgotten, 0)
	}
	return len(m.core.Members().Voters) > 1
}

// slack returns how much longer the manual lets the replica wait, because it has lagged lately.
func (m *monitor) slack() time.Duration {
	if m.speed.laggedAt > max(m.w.Now-int64(lagDrainsWithin), 0) {
		return 1200 * ms
	}
	return 0
}

package lease

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// MarkFailed says that a service's work under a grant has failed without having been asked to stop. It does not end the grant.
// However the member releases it later, the scope does not become idle. The call does nothing if the grant
// has ended.
func (m *Member) MarkFailed(scope string, fence uint64) {
	if g, held := m.grants.get(scope); held && g.Fence == fence {
		m.failed[fence] = true
	}
}

func (m *Member) failedAmong(givenUp []*logpb.Leadership) (fences []uint64) {
	for _, l := range givenUp {
		if m.failed[l.Fence] {
			fences = append(fences, l.Fence)
		}
	}
	return fences
}

// unconfirmedFailures returns as many failures as one request can report.
func (m *Member) unconfirmedFailures() []uint64 {
	fences := core.SortedKeys(m.failed)
	return fences[:min(len(fences), core.MaxResigns)]
}

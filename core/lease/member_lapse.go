package lease

import (
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
)

// MarkLapsed says that the application is stopping its work under a grant because the lease was not renewed in time. It does not end
// the grant. However the member releases it later, the registry records an expiry instead of a resignation.
// The call does nothing if the grant has ended.
func (m *Member) MarkLapsed(scope string, fence uint64) {
	if g, held := m.grants.get(scope); held && g.Fence == fence {
		m.lapsed[fence] = true
	}
}

// lapsedLast moves the lapsed grants behind the other unsent resignations, because a request holds only one of the two kinds.
func (m *Member) lapsedLast() {
	var lapsed []*logpb.Leadership
	m.unsentResigns = slices.DeleteFunc(m.unsentResigns, func(l *logpb.Leadership) bool {
		if m.lapsed[l.Fence] {
			lapsed = append(lapsed, l)
		}
		return m.lapsed[l.Fence]
	})
	m.unsentResigns = append(m.unsentResigns, lapsed...)
}

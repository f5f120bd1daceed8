package transition

import (
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// ReportRules is the first protocol version with reports of opened shards, deadlines for vacancies, and loads by set.
const ReportRules = 8

// OwedShards lists the vacant shards that have a responsive candidate with room, unless elections wait for earlier leases.
func OwedShards(at *State, limits registry.Limits) (owed []*logpb.Scope) {
	s := &Step{After: at, Limits: limits}
	for _, sc := range at.Scopes {
		if sc.Leader == 0 && at.isShard(sc) && at.WaitNs == 0 &&
			slices.ContainsFunc(at.Sessions, func(x *logpb.Session) bool { return !x.Noted && s.canTake(x, sc) }) {
			owed = append(owed, sc)
		}
	}
	return owed
}

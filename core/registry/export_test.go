package registry

// These names let the tests of package registry_test reach private limits and functions.
const (
	FailureShown  = failureShown
	PlanWindow    = planWindow
	RenewalWindow = renewalWindow
	StopTime      = stopTime
	ZoneAliases   = zoneAliases
)

var (
	BacksOffFromLedScope = backsOffFromLedScope
	ComparePreference    = comparePreference
)

func (f Filter) Admits(scope string) bool { return f.admits(scope) }

// SurplusLoads returns the surplus loads that a plan finds among the first n scopes.
func (g *Registry) SurplusLoads(n int) []*scope {
	scopes, _ := g.scanScopes(0, n, g.rebalances)
	return g.surplusLoads(scopes, g.rebalances)
}

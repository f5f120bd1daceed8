package check

// NoStaleEffect: no resource applies an effect with a lower fence than one that it applied
// before, whatever the clocks show, and also after its own restart.
type NoStaleEffect struct {
	report  Report
	highest map[effectKey]uint64
}

type effectKey struct{ resource, scope string }

func NewNoStaleEffect(report Report) *NoStaleEffect {
	return &NoStaleEffect{report: report, highest: map[effectKey]uint64{}}
}

// Applied checks an effect that a resource applied.
func (c *NoStaleEffect) Applied(at int64, resource, scope string, fence uint64) {
	k := effectKey{resource, scope}
	if had := c.highest[k]; fence < had {
		c.report.scope(NoStaleEffectProperty, at, scope, "%s applied an effect on %s under fence %d after one under fence %d", resource, scope, fence, had)
		return
	}
	c.highest[k] = fence
}

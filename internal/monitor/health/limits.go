package health

// judgeLimits adds the limits that refuse callers. Each node knows only its own refusals.
func (v *Verdict) judgeLimits(views []View) {
	for _, view := range views {
		for _, limit := range view.Status.GetReachedLimits() {
			v.addf(LimitReached, limit.GetSetting(), "if that load is intended, raise the limit on every node and reload the configuration; no restart is needed",
				"%s was refused in the last minute because of %s", limit.GetCaller(), limit.GetSetting())
		}
	}
}

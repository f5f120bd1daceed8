package client

import "slices"

// markEarly denies the call overtime until unmark is called, because no try can begin before its period does.
func (j *jobCall) markEarly() (unmark func()) {
	js := j.jobs
	js.mu.Lock()
	defer js.mu.Unlock()
	js.early = append(js.early, j)
	return func() {
		js.mu.Lock()
		defer js.mu.Unlock()
		js.early = slices.DeleteFunc(js.early, func(other *jobCall) bool { return other == j })
	}
}

// isEarly reports whether a call for a scope waits for its period to begin. mu is held.
func (js *jobs) isEarly(scope string) bool {
	return slices.ContainsFunc(js.early, func(j *jobCall) bool { return j.Scope.ID == scope })
}

// hasWon reports whether a take has won a scope. mu is held.
func (js *jobs) hasWon(scope string) bool {
	j := js.calls[scope]
	return j != nil && j.hasWon.Load()
}

// endWait is [waits.endWait] for a call that does not campaign. Without one, it decides nothing. mu is held.
func (js *jobs) endWait(scope string) (mayWin, decided bool) {
	j := js.calls[scope]
	if j == nil || j.state == jobCampaigning {
		return false, false
	}
	j.timedOut.Store(true)
	return j.state != jobWatching, true
}

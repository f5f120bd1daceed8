package access

import "time"

const (
	rateSetting       = "limits.requestsPerSecond"
	memberRateSetting = "limits.memberRequestsPerSecond"
	// reportFor is how long a limit counts as reached after its last refusal.
	reportFor = time.Minute
	// throttledFor is how long refusals for the rate must go on to be reported. Clients retry through a shorter burst.
	throttledFor = 10 * time.Second
)

// refusals are those of one setting.
type refusals struct {
	caller      string
	first, last time.Time // of a run without a pause of throttledFor
	reportUntil time.Time
}

// Refused records that a setting, which must be one of a fixed set, has refused a caller.
func (l *Limiter) Refused(setting string, c Caller) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refuse(setting, c)
}

// refuse ignores callers without a role, who must not be able to make a cluster look unhealthy. l.mu is held.
func (l *Limiter) refuse(setting string, c Caller) {
	if c.Anonymous || c.Role == "" && c.Member == "" {
		return
	}
	r, now := l.reached[setting], l.now()
	if r == nil {
		r = &refusals{}
		l.reached[setting] = r
	}
	if now.Sub(r.last) >= throttledFor {
		r.first = now
	}
	if r.last = now; setting != rateSetting && setting != memberRateSetting || now.Sub(r.first) >= throttledFor {
		r.caller, r.reportUntil = c.Name, now.Add(reportFor)
	}
}

// Reached returns the settings that have refused a caller in the last minute and since the limits were changed, each
// with the latest such caller.
func (l *Limiter) Reached() map[string]string {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string]string{}
	for setting, r := range l.reached {
		if l.now().Before(r.reportUntil) {
			all[setting] = r.caller
		}
	}
	return all
}

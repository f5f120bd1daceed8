package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim"
)

// adviceTries is how many TTLs a study simulates in search of one that deposes nobody.
const adviceTries = 6

// advice holds settings under which the causes that deposed healthy leaders depose none.
type advice struct {
	LeaseDurationMs     float64 `json:"leaseDurationMs"`
	ElectionTimeoutMs   float64 `json:"electionTimeoutMs"`
	MaxElectionWindowMs float64 `json:"maxElectionWindowMs"`
}

// advise sets the study's warning if healthy leaders were deposed. It repeats the same faults with longer TTLs, and
// names the first that deposes nobody.
func (s *study) advise(progress progressFunc) error {
	rows := slices.DeleteFunc(slices.Clone(s.rows), func(r *causeRow) bool { return r.deposed == 0 })
	if len(rows) == 0 {
		return nil
	}
	var names []string
	deposed := 0
	for _, row := range rows {
		names, deposed = append(names, row.Name), deposed+row.deposed
	}
	s.warning = fmt.Sprintf("healthy leaders lost %s (%s).", plural(deposed, "scope"), strings.Join(names, ", "))
	timings := longerTimings(s.settings, s.deployment.RTT)
	for _, t := range timings {
		switch spared, err := s.spares(t, rows, progress); {
		case err != nil:
			return err
		case spared:
			s.advice = &advice{milliseconds(t.LeaseDuration), milliseconds(t.ElectionTimeout), milliseconds(t.MaxElectionWindow)}
			s.warning += fmt.Sprintf(" They lose none to the same faults with %s. "+
				"Members need at least that TTL too, and failovers take longer.",
				s.describeChange(t))
			return nil
		}
	}
	s.warning += fmt.Sprintf(" A TTL of %v does not prevent that.", timings[len(timings)-1].LeaseDuration)
	return nil
}

// longerTimings returns the settings to try: those that leaderd config explain --rtt advises, and then ever longer TTLs.
func longerTimings(settings *config.Config, rtt time.Duration) (all []config.Timing) {
	const step = 100 * time.Millisecond
	t := settings.TimingFor(rtt)
	if t.LeaseDuration > settings.LeaseDuration {
		all = append(all, t)
	}
	for len(all) < adviceTries {
		longer := min((t.LeaseDuration*3/2 + step - 1).Truncate(step), core.MaxTTL)
		// The failover grows as much as the TTL does, plus the clock drift in both directions.
		drift := settings.ClockDrift.Permille()
		more := (longer - t.LeaseDuration) * time.Duration(1000+drift) / time.Duration(1000-drift)
		t.LeaseDuration, t.MaxElectionWindow = longer, min((t.MaxElectionWindow+more+step-1).Truncate(step), time.Hour)
		all = append(all, t)
	}
	return all
}

// spares reports whether the samples of the rows depose nobody under other settings.
func (s *study) spares(t config.Timing, rows []*causeRow, progress progressFunc) (bool, error) {
	d := s.deployment
	d.LeaseDuration, d.ElectionTimeout, d.MaxElectionWindow = t.LeaseDuration, t.ElectionTimeout, t.MaxElectionWindow
	d.RenewalLeadTime = t.LeaseDuration - core.KeepaliveInterval(t.LeaseDuration)
	harmed := func(m sim.Measurement) bool { return m.Deposed > 0 || m.Unsettled || len(m.Violations) > 0 }
	for _, row := range rows {
		again := &causeRow{Cause: row.Cause}
		for _, samples := range roundsOf(min(faultsPerSeed*s.jobs, row.planned), row.planned) {
			err := s.sample(&d, []*causeRow{again}, samples, func(cause string, done, all int) {
				progress(fmt.Sprintf("%s with a TTL of %v", cause, t.LeaseDuration), done, all)
			})
			if err != nil || slices.ContainsFunc(again.seeds, harmed) {
				return false, err
			}
		}
	}
	return true, nil
}

func (s *study) describeChange(to config.Timing) string {
	from, text := s.settings.Timing(), fmt.Sprintf("leaseDuration: %v", to.LeaseDuration)
	if s.ownTTL { // the nodes' own lease stays, and so does the window that must cover it
		text, to.MaxElectionWindow = fmt.Sprintf("--ttl %v", to.LeaseDuration), from.MaxElectionWindow
	}
	if to.ElectionTimeout != from.ElectionTimeout {
		text += fmt.Sprintf(", electionTimeout: %v", to.ElectionTimeout)
	}
	if to.MaxElectionWindow != from.MaxElectionWindow {
		text += fmt.Sprintf(", maxElectionWindow: %v", to.MaxElectionWindow)
	}
	return text
}

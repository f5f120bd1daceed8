//go:build setup

package swarm

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

// falsehoods are wrong reports. Each changes every sight of a correct drill.
var falsehoods = map[string]struct {
	breaks rule
	change func(*drill, *sight)
}{
	"only past failovers": {ruleHeard, silence("ShardsNotServed")},
	"unheard voter":       {ruleHeard, silence(nodeAlerts)},
	"unheard expiry":      {ruleHeard, silence("CallerCertificatesExpire")},
	"unheard job":         {ruleHeard, silence(jobAlerts)},
	"unheard failures":    {ruleHeard, silence("leaders-failing")},
	"passing status":      {ruleHeard, func(_ *drill, s *sight) { s.verdict = health.Verdict{Troubles: []health.Trouble{{Advisory: true}}} }},
	"healthy status":      {ruleHeard, func(_ *drill, s *sight) { s.verdict.Troubles = nil }},
	"green outage":        {ruleHeard, func(_ *drill, s *sight) { s.tiles["Shards not served"] = 0 }},
	"no page":             {ruleInTime, silence("NoRegistrar")},
	"no page for a death": {ruleInTime, silence("ScopeNotServed")},
	"late death":          {ruleInTime, silence(failoverAlerts)},
	"only a count":        {ruleNamed, silence("ShardsNotServed")},
	"flapping alert":      {ruleOnePage, func(_ *drill, s *sight) { s.alerts = s.alerts[:len(s.alerts)*int(s.at/time.Minute%2)] }},
	"wrong set":           {ruleQuiet, raise(alert{name: "ShardsNotServed", subject: subject{"set", "other"}})},
	"error at the start":  {ruleQuiet, func(d *drill, _ *sight) { d.errors = []loggedError{{at: d.causes[0].from}} }},
	"endless alert":       {ruleOver, raise(alert{name: "NoRegistrar"})},
	"unstated window":     {ruleOver, func(d *drill, _ *sight) { d.monitoring.endsAfter = nil }},
	"endless trouble":     {ruleOver, func(_ *drill, s *sight) { s.verdict.Troubles = make([]health.Trouble, 1) }},
	"endless advice": {ruleOver, func(_ *drill, s *sight) {
		s.verdict.Troubles = []health.Trouble{{Code: health.OpenFiles, Advisory: true}}
	}},
	"endless red":       {ruleOver, func(_ *drill, s *sight) { s.tiles["Shards not served"] = 1 }},
	"stale tile":        {ruleUnknown, func(_ *drill, s *sight) { s.tiles["Led scopes"] = 66 }},
	"empty tile":        {ruleUnknown, func(_ *drill, s *sight) { delete(s.tiles, "Led scopes") }},
	"blank name":        {ruleUnknown, func(_ *drill, s *sight) { s.leaderTile = "" }},
	"stale status":      {ruleUnknown, func(_ *drill, s *sight) { s.verdict.Sets = []health.Set{{Text: "48 of 48 shards open"}} }},
	"unrelayed warning": {ruleRelayed, func(_ *drill, s *sight) { s.known = map[nodeTrouble]bool{{"a", health.DiskFull, "a"}: true} }},
	"another subject": {ruleRelayed, func(_ *drill, s *sight) {
		for i := range s.alerts {
			s.alerts[i].about += "x"
		}
	}},
	"invented alert": {ruleRelayed, raise(alert{name: "disk-full", code: health.DiskFull, about: "a"})},
	"a page for each scope": {ruleFewPages, func(d *drill, _ *sight) {
		d.monitoring.route.Routes = []alertRoute{{Receiver: pager, GroupBy: []string{"job", "scope"}}}
	}},
	"no pager": {ruleFewPages, func(d *drill, _ *sight) { d.monitoring.route.Routes = nil }},
}

func silence(names string) func(*drill, *sight) {
	return func(_ *drill, s *sight) {
		s.alerts = slices.DeleteFunc(s.alerts, func(a alert) bool { return a.among(names) })
	}
}

func raise(a alert) func(*drill, *sight) {
	return func(_ *drill, s *sight) { s.alerts = append(s.alerts, a) }
}

func TestEachRuleOfDrillsCanBreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(0, 0))
		d := newDrill(t, drillPlan{mix{ttl: 15 * time.Second}, 30 * time.Second, 20}, r)
		d.play(r, func() {
			time.Sleep(time.Minute)
			for _, name := range []string{
				"all workers die", "a host with many services dies", "every leader fails after 70 s",
				"a voter is lost", "a host misses its renewal", "the job's timer stops", "the majority is lost",
			} {
				d.drawBlow(r, incidentNamed(name)).strike()
			}
		})
		d.with(func() {
			d.judge()
			d.report()
			for name, f := range falsehoods {
				if found := d.judgeChanged(f.change); !slices.ContainsFunc(found, func(b breach) bool { return b.rule == f.breaks }) {
					t.Errorf("%s: got the breaches %v, want %q", name, found, f.breaks)
				}
			}
		})
	})
}

func incidentNamed(name string) incident {
	return incidents[slices.IndexFunc(incidents, func(i incident) bool { return i.name == name })]
}

// judgeChanged judges a changed copy of the drill's record.
func (d *drill) judgeChanged(change func(*drill, *sight)) []breach {
	wrong := &drill{world: &world{history: newHistory(d.mix)}, drillLog: d.drillLog}
	wrong.ended, wrong.sights = d.ended, nil
	for _, original := range d.sights {
		s := *original
		s.alerts, s.tiles = slices.Clone(s.alerts), maps.Clone(s.tiles)
		change(wrong, &s)
		wrong.sights = append(wrong.sights, &s)
	}
	wrong.judge()
	return wrong.breaches
}

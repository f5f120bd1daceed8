//go:build setup

package swarm

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

const (
	ruleHeard    rule = "an outage of three minutes raises an alert, fails status and shows on a tile"
	ruleInTime   rule = "a leader that dies and is not replaced warns after its election window, and pages after a minute. A registry without a ready node pages within a minute"
	ruleNamed    rule = "an alert names each set or other scope that is not served"
	ruleOnePage  rule = "the critical alert of a set lasts as long as its outage"
	ruleQuiet    rule = "routine operations raise no warning and log no error"
	ruleOver     rule = "an alarm ends after its cause, within the window that it states"
	ruleUnknown  rule = "a figure is unknown exactly when no ready node supplied it"
	ruleRelayed  rule = "a node's warning of three minutes has its alert, and each relayed alert has its trouble"
	ruleFewPages rule = "outages that begin within 30 s page at most twice, and a later outage pages again"
)

const (
	alertPrefix = "Leadership"
	heardWithin = 3 * time.Minute
	// quietFor is the longest wait that must raise nothing: a minute, less the second in which a drill notices an outage.
	quietFor = 59 * time.Second
	// pagesAfter is the minute after which a scope without a leader is critical, and the seconds that a node takes to see it.
	pagesAfter = 63 * time.Second
	// statusSettles is how long status and the tiles may remember a crash loop.
	statusSettles = 70 * time.Second
)

// A drillLog is the truth of a drill, and what its operator was told. The history's mu guards it.
type drillLog struct {
	plan       drillPlan
	monitoring monitoring
	causes     []*cause
	outages    []*outage
	errors     []loggedError
	sights     []*sight
	refusals   []refusal
}

// A subject is a set or another scope, as an alert's label names it.
type subject struct{ label, name string }

// covers reports whether an alert can be about a subject. The zero value stands for any subject.
func (who subject) covers(a alert) bool {
	name := a.subject.name
	if a.code == health.LeadersFailing {
		name = a.about
	}
	matches, _ := path.Match(who.name, name) // the names are valid patterns
	return who.name == "" || name == "" || matches && (a.subject.label == "" || a.subject.label == who.label)
}

// A cause is a routine operation or an incident, until users are served again.
type cause struct {
	span
	what            string
	repaired        time.Duration
	hits            victim
	subject         subject // zero if it can affect any
	raises          []string
	orderly, sudden bool
	expected        string // an alert that must fire from expectedFrom until the repair, if any
	expectedFrom    time.Duration
	pagesFrom       time.Duration // from when that alert must be critical; 0: it need not be
	keepsDying      string        // a member, which every scrape may find unresponsive
}

// An outage is a time in which a scope was wanted and not served.
type outage struct {
	span
	subject subject
	scope   string
}

type loggedError struct {
	at   time.Duration
	line string
}

// A sight is what an operator sees at one scrape.
type sight struct {
	at                 time.Duration
	samples            map[string]string // by series
	ready, statusReady bool              // a ready node answered the scrape, or status
	verdict            health.Verdict
	alerts             []alert    // the warnings and worse
	sent               []labelSet // the alerts as Alertmanager gets them
	known              map[nodeTrouble]bool
	tiles              map[string]float64
	leaderTile         string // the text of the one tile that shows a name
}

type alert struct {
	name     string
	subject  subject
	critical bool
	code     health.Code
	about    string // the label subject
}

func (a alert) String() string {
	return strings.TrimSuffix(a.name+":"+cmp.Or(a.subject.name, a.about), ":")
}

func (a alert) among(names string) bool { return slices.Contains(strings.Fields(names), a.name) }

func (s *sight) fires(names string) bool {
	return slices.ContainsFunc(s.alerts, func(a alert) bool { return a.among(names) })
}

// names reports whether an alert names a subject, with one of some codes if they are given.
func (s *sight) names(who subject, codes ...health.Code) bool {
	return slices.ContainsFunc(s.alerts, func(a alert) bool { return a.subject == who && (codes == nil || slices.Contains(codes, a.code)) })
}

// during reports whether the whole sight falls between two times.
func (s *sight) during(from, to time.Duration) bool { return from <= s.at && s.at+monitorTimeout < to }

// judge applies the rules of drills. It and the remaining methods need mu.
func (d *drill) judge() {
	for _, s := range d.sights {
		d.judgeOutages(s)
		d.judgeRisksAndJobs(s)
		d.judgeAllClear(s)
		d.judgeUnknown(s)
		for _, a := range s.alerts {
			d.judgeAlert(s, a)
		}
	}
	for _, c := range d.causes {
		if c.sudden {
			d.judgeDeath(c)
		}
	}
	for _, o := range d.outages {
		d.judgeOnePage(o)
	}
	for _, r := range d.refusals {
		d.judgeRefusal(r)
	}
	d.judgeLostRegistry()
	d.judgeErrors()
	d.judgeRelay()
	d.judgePages()
}

// judgeOnePage begins when the outage is old enough to raise the alert by itself.
func (d *drill) judgeOnePage(o *outage) {
	paged := false
	for _, s := range d.sights {
		if !s.during(o.from+statusSettles+d.ttl, o.to) || d.registryAway(span{o.from, s.at + monitorTimeout}) {
			continue
		}
		pages := slices.ContainsFunc(s.alerts, func(a alert) bool { return a.name == "ShardsNotServed" && a.subject == o.subject })
		if paged && !pages {
			d.fault(ruleOnePage, s, o.scope, "the outage %v has only the alerts %v", o.span, s.alerts)
		}
		paged = pages
	}
}

func (d *drill) fault(broken rule, s *sight, about, format string, a ...any) {
	d.breach(broken, about, "at %.0f, "+format, append([]any{s.at.Seconds()}, a...)...)
}

// registryAway reports whether the registry was in trouble at some time of a span.
func (d *drill) registryAway(during span) bool {
	return slices.ContainsFunc(d.causes, func(c *cause) bool { return c.hits == theRegistry && during.meets(span{c.from, c.repaired}) })
}

func (d *drill) judgeOutages(s *sight) {
	for _, o := range d.outages {
		if !s.during(o.from+heardWithin, o.to) {
			continue
		}
		// A registry cannot time what happened in its absence, so such an outage begins again at its return.
		scraped := s.at + monitorTimeout // a scrape may succeed although it began before the return
		away, wasAway := d.registryAway(span{s.at, s.at}) && d.registryAway(span{scraped, scraped}), d.registryAway(span{s.at - heardWithin, scraped})
		if wasAway && !away && d.registryAway(span{o.from, o.from + heardWithin}) {
			continue
		}
		// The alerts about past failovers end while an outage goes on, so they do not count.
		d.requireAlarm(s, o.scope, slices.ContainsFunc(s.alerts, func(a alert) bool { return !a.among(failoverAlerts) }))
		if wasAway {
			continue
		}
		if !s.names(o.subject) && (o.subject.label == "set" || !d.seriesRunOut(s) || !s.names(subject{}, health.ScopeNotServed)) {
			d.fault(ruleNamed, s, o.scope, "the outage %v has only the alerts %v", o.span, s.alerts)
		}
		d.requireTile(s, o.scope, map[string]string{"set": "Shards not served", "scope": "Other scopes not served"}[o.subject.label])
	}
}

// seriesRunOut reports whether metrics.leaderSeries is used up by scopes that are not served.
func (d *drill) seriesRunOut(s *sight) bool {
	scopes := map[string]bool{}
	for series := range s.samples {
		if strings.HasPrefix(series, "mesh_leadership_scope_unserved_seconds") {
			_, scope, _ := strings.Cut(series, ",scope=")
			scopes[scope] = true
		}
	}
	return len(scopes) >= d.plan.leaderSeries
}

func (d *drill) judgeRisksAndJobs(s *sight) {
	if d.registryAway(span{s.at - heardWithin, s.at + monitorTimeout}) {
		return
	}
	for _, c := range d.causes {
		switch {
		case c.expected != "" && s.during(c.expectedFrom, c.repaired) && !d.registryAway(c.span):
			pages := c.pagesFrom > 0 && s.at >= c.pagesFrom
			if !slices.ContainsFunc(s.alerts, func(a alert) bool { return a.name == c.expected && c.subject.covers(a) && (a.critical || !pages) }) {
				d.fault(ruleHeard, s, c.what, "%s (critical: %t) is not among the alerts %v", c.expected, pages, s.alerts)
			}
			if slices.ContainsFunc(s.alerts, func(a alert) bool { return a.name == c.expected && (a.critical || a.code == health.DiskFull) }) {
				d.requireAlarm(s, c.what, true)
			}
		case c.hits == aVoter && s.during(c.from+heardWithin, c.repaired):
			d.requireAlarm(s, c.what, s.fires("VoterLost NodeDown"))
			d.requireTile(s, c.what, "Voters missing")
		case c.hits == aCertificate && s.during(c.from+heardWithin, c.repaired):
			d.requireAlarm(s, c.what, s.fires("CallerCertificatesExpire"))
		case c.hits == theJob && c.expected == "" && s.during(c.from+heardWithin+d.plan.scrapeEvery, c.repaired):
			d.requireAlarm(s, c.what, s.names(cronJob) || d.plan.leaderSeries == 0 && s.names(subject{}, health.JobProblems))
		}
	}
}

func (d *drill) requireAlarm(s *sight, about string, fires bool) {
	if !fires || !s.verdict.Fails() {
		d.fault(ruleHeard, s, about, "status is %s, and the alerts are %v", s.verdict.State, s.alerts)
	}
}

func (d *drill) requireTile(s *sight, about, title string) {
	if !slices.ContainsFunc(d.monitoring.tiles, func(t tile) bool { _, colour := t.shows(s); return t.Title == title && colour != "green" }) {
		d.fault(ruleHeard, s, about, "the tile %q is green or missing: %v", title, s.tiles)
	}
}

// judgeDeath requires the first warning and the page for leaders that die and are not replaced.
func (d *drill) judgeDeath(c *cause) {
	warnsBy := c.from + d.ttl + core.DefaultMaxElectionWindow + 3*time.Second
	pagesBy := c.from + d.ttl + pagesAfter + d.plan.scrapeEvery // in direct mode, only a scrape may notice the death
	warned := false
	for _, s := range d.sights {
		if !s.during(c.from, c.repaired) {
			continue
		}
		warned = warned || len(s.alerts) > 0
		pages := slices.ContainsFunc(s.alerts, func(a alert) bool { return a.among("ShardsNotServed ScopeNotServed") && c.subject.covers(a) })
		switch {
		case d.registryAway(span{c.from - d.recovery(), s.at + monitorTimeout}):
		case s.at > warnsBy && !warned:
			d.fault(ruleInTime, s, c.what, "no alert has reported the death")
		case s.at > pagesBy && !pages:
			d.fault(ruleInTime, s, c.what, "the death does not page; the alerts are %v", s.alerts)
		}
	}
}

// judgeLostRegistry requires a page once the scrapes of a minute have found no ready node.
func (d *drill) judgeLostRegistry() {
	var since *sight
	for _, s := range d.sights {
		if since = cmp.Or(since, s); s.ready {
			since = nil
		} else if s.at-since.at >= time.Minute && !s.fires("NoRegistrar ClusterDown StoreSilent") {
			d.fault(ruleInTime, s, "the registry", "no node has been ready since %.0f, but the alerts are %v", since.at.Seconds(), s.alerts)
		}
	}
}

// judgeAlert looks for the latest cause of an alert.
func (d *drill) judgeAlert(s *sight, a alert) {
	var until time.Duration
	member, _, _ := strings.Cut(a.about, "/")
	for _, c := range d.causes {
		dying := a.code == health.MembersUnresponsive && member != "" && member == c.keepsDying
		if c.from <= s.at+monitorTimeout && (c.subject.covers(a) && slices.Contains(c.raises, a.name) || dying) {
			until = max(until, c.to)
		}
	}
	for _, o := range d.outages {
		if o.from+quietFor < min(o.to, s.at) && o.subject.covers(a) && a.among(loadAlerts) {
			until = max(until, o.to)
		}
	}
	switch window := d.monitoring.endsAfter[a.name]; {
	case until == 0:
		d.fault(ruleQuiet, s, a.String(), "it fires without a cause")
	case s.at > until+window+d.plan.scrapeEvery+5*time.Second:
		d.fault(ruleOver, s, a.String(), "it still fires; its cause ended at %.0f, and it states a window of %v", until.Seconds(), window)
	}
}

func (d *drill) judgeErrors() {
	for _, e := range d.errors {
		lately := span{e.at - statusSettles, e.at}
		if e.at < d.ended && !slices.ContainsFunc(d.causes, func(c *cause) bool { return c.hits != nothing && c.meets(lately) }) &&
			!slices.ContainsFunc(d.outages, func(o *outage) bool { return o.to-o.from > quietFor && o.meets(lately) }) {
			d.breach(ruleQuiet, "the log", "at %.0f: %s", e.at.Seconds(), e.line)
		}
	}
}

// judgeAllClear requires that status and the tiles are healthy while nothing happens. Only an advisory trouble, a split brain and
// a full disk may last for their stated windows after an incident.
func (d *drill) judgeAllClear(s *sight) {
	lately := span{s.at - statusSettles, s.at + monitorTimeout}
	if slices.ContainsFunc(d.causes, func(c *cause) bool { return c.meets(lately) }) ||
		slices.ContainsFunc(d.outages, func(o *outage) bool { return o.meets(lately) }) {
		return
	}
	for _, t := range s.verdict.Troubles {
		window := span{s.at - t.Code.Lingers() - 5*time.Second, s.at}
		mayLinger := t.Advisory || t.Code == health.SplitBrain || t.Code == health.DiskFull
		if !mayLinger || !slices.ContainsFunc(d.causes, func(c *cause) bool { return c.hits != nothing && c.meets(window) }) {
			d.fault(ruleOver, s, "status", "all is well, but it reports %v", t)
		}
	}
	for _, t := range d.monitoring.tiles {
		if text, colour := t.shows(s); (colour == "red" || colour == "orange") && !strings.Contains(t.Targets[0].Expr, "$__range") {
			d.fault(ruleOver, s, t.Title, "all is well, but the tile shows %s in %s", text, colour)
		}
	}
}

func (d *drill) judgeUnknown(s *sight) {
	for _, t := range d.monitoring.tiles {
		text, colour := t.shows(s)
		_, known := s.tiles[t.Title]
		switch {
		case !s.ready && (colour == "green" || text != "unknown" && colour != "red"):
			d.fault(ruleUnknown, s, t.Title, "no node is ready, but the tile shows %s in %s", text, colour)
		case s.ready && (!known || text == "unknown") && !d.lacksSeriesFor(t):
			d.fault(ruleUnknown, s, t.Title, "a node is ready, but the tile shows %s", text)
		}
	}
	if s.statusReady {
		return
	}
	if len(s.verdict.Troubles) == 0 || slices.ContainsFunc(s.verdict.Sets, func(set health.Set) bool { return !strings.Contains(set.Text, "unknown") }) {
		d.fault(ruleUnknown, s, "status", "no node is ready, but it shows %v and %v", s.verdict.Sets, s.verdict.Troubles)
	}
}

func (d *drill) lacksSeriesFor(t tile) bool {
	return t.Title == "Leader of global-control" && d.plan.leaderSeries == 0
}

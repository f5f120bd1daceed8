//go:build setup

package swarm

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

// This file predicts Alertmanager's pages in virtual time. TestAlertmanagerSendsThePagesOfDrills compares that with the real one.

const (
	pager = "pager"
	// together is how far apart the outages of one cause may begin.
	together = 30 * time.Second
)

type labelSet map[string]string

// An alertRoute is the route of alertmanager.yml, or one of its children.
type alertRoute struct {
	Receiver      string
	Matchers      []string
	GroupBy       []string      `yaml:"group_by"`
	GroupWait     time.Duration `yaml:"group_wait"`
	GroupInterval time.Duration `yaml:"group_interval"`
	Routes        []alertRoute
}

func alertmanagerFile() string { return filepath.Join(*monitoringDir, "prometheus/alertmanager.yml") }

func readRoute(t *testing.T) alertRoute {
	var config struct{ Route alertRoute }
	if err := yaml.Unmarshal(must(os.ReadFile(alertmanagerFile())), &config); err != nil {
		t.Fatal(err)
	}
	return config.Route
}

func (r alertRoute) matches(alert labelSet) bool {
	return !slices.ContainsFunc(r.Matchers, func(matcher string) bool {
		parts := strings.Fields(matcher) // NAME = VALUE, or NAME =~ "PATTERN"
		return !regexp.MustCompile("^(" + strings.Trim(parts[2], `"`) + ")$").MatchString(alert[parts[0]])
	})
}

// pagerGroup returns the group in which an alert pages, or "".
func (r alertRoute) pagerGroup(alert labelSet) string {
	i := slices.IndexFunc(r.Routes, func(child alertRoute) bool { return child.matches(alert) })
	if i < 0 || r.Routes[i].Receiver != pager {
		return ""
	}
	group, by := fmt.Sprint(i), r.Routes[i].GroupBy
	if by == nil {
		by = r.GroupBy
	}
	for _, label := range by {
		group += " " + alert[label]
	}
	return group
}

// A page is a notification of the pager. It is sent because some of its alerts are new.
type page struct {
	at          time.Duration
	firing, new []labelSet
}

// pages returns the pages of a drill, in their order.
func (d *drill) pages() (all []page) {
	r, groups := d.monitoring.route, map[string][][]labelSet{} // the alerts of each group at each sight
	groupOf := map[string]string{}                             // by alert
	for i, s := range d.sights {
		for _, alert := range s.sent {
			group, known := groupOf[fmt.Sprint(alert)]
			if !known {
				group = r.pagerGroup(alert)
				groupOf[fmt.Sprint(alert)] = group
			}
			if group != "" {
				if groups[group] == nil {
					groups[group] = make([][]labelSet, len(d.sights))
				}
				groups[group][i] = append(groups[group][i], alert)
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		all = append(all, d.pagesOf(groups[group])...)
	}
	slices.SortStableFunc(all, func(a, b page) int { return cmp.Compare(a.at, b.at) })
	return all
}

func (d *drill) pagesOf(bySight [][]labelSet) (all []page) {
	var told []labelSet
	flushAt := forever
	for i, firing := range bySight {
		if flushAt == forever && len(firing) > 0 {
			flushAt = d.sights[i].at + d.monitoring.route.GroupWait
		}
		// A flush at the moment of the next evaluation comes before it, which is the worse order.
		for flushAt <= d.sights[i].at+d.plan.scrapeEvery {
			fresh := slices.DeleteFunc(slices.Clone(firing), func(a labelSet) bool {
				return slices.ContainsFunc(told, func(b labelSet) bool { return maps.Equal(a, b) })
			})
			if len(fresh) > 0 {
				all = append(all, page{flushAt, firing, fresh})
			}
			if told, flushAt = firing, flushAt+d.monitoring.route.GroupInterval; len(firing) == 0 {
				flushAt = forever
			}
		}
	}
	return all
}

// reports is true if an alert is about an outage. Scopes beyond the limit on series share an alert.
func (alert labelSet) reports(o *outage) bool {
	return alert[o.subject.label] == o.subject.name && alert["severity"] == "critical" && strings.HasSuffix(alert["alertname"], "NotServed") ||
		o.subject.label == "scope" && alert["code"] == string(health.ScopeNotServed) && alert["subject"] == "" && alert["severity"] == "critical"
}

func (d *drill) judgePages() {
	pages, wait := d.pages(), d.monitoring.route.GroupWait
	long := slices.DeleteFunc(slices.Clone(d.outages), func(o *outage) bool { return o.to-o.from < quietFor })
	tells := func(p page, alerts []labelSet, o *outage) bool {
		return o.from+quietFor < p.at && p.at-wait < o.to && slices.ContainsFunc(alerts, func(a labelSet) bool { return a.reports(o) })
	}
	for _, first := range long {
		var times []time.Duration
		for _, p := range pages {
			if slices.ContainsFunc(long, func(o *outage) bool {
				return first.from <= o.from && o.from <= first.from+together && tells(p, p.new, o)
			}) {
				times = append(times, p.at)
			}
		}
		if len(times) > 2 {
			d.breach(ruleFewPages, first.scope, "the outages that began with %v paged at %v", first.span, times)
		}
		if at := d.criticalFor(first, wait); at != forever && !slices.ContainsFunc(pages, func(p page) bool {
			return p.at <= at && slices.ContainsFunc(p.new, func(a labelSet) bool { return a.reports(first) })
		}) {
			d.breach(ruleFewPages, first.scope, "the outage %v has not paged by %v", first.span, at)
		}
	}
}

// criticalFor returns when the critical alert of an outage has fired for longer than some time, or forever.
func (d *drill) criticalFor(o *outage, longer time.Duration) time.Duration {
	since := forever
	for _, s := range d.sights {
		if !s.during(o.from, o.to) || !slices.ContainsFunc(s.sent, func(a labelSet) bool { return a.reports(o) }) {
			since = forever
		} else if since = min(since, s.at); s.at-since > longer {
			return s.at
		}
	}
	return forever
}

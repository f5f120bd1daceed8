package health

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Set is the health of one set of shards.
type Set struct {
	Name string `json:"name"`
	// Text is such as "60 of 64 shards open, 4 queued; 3 processes lead 20 each".
	Text string `json:"text"`
	// Outage is [summary.Outage].
	Outage uint32 `json:"outage"`
	// Unopened counts the opening and stalled shards.
	Unopened uint32 `json:"unopened"`
}

func (v *Verdict) describeSets(status *controlpb.ReadStatusResponse) {
	for _, s := range status.GetSets() {
		if !v.Known {
			v.Sets = append(v.Sets, Set{Name: s.GetName(), Text: "unknown, because no node is ready"})
			continue
		}
		v.Sets = append(v.Sets, Set{s.GetName(), statesText(s) + sharesText(s), summary.Outage(s), s.GetOpening() + s.GetStalled()})
	}
	if int(status.GetSetCount()) > len(v.Sets) {
		v.Notes = append(v.Notes, fmt.Sprintf("%d of %s sets of shards are shown, with the largest outages first", len(v.Sets), number(status.GetSetCount())))
	}
}

func statesText(s *controlpb.SetStatus) string {
	parts := []string{outOf(s.GetOpen(), s) + " open"}
	for _, state := range []struct {
		n    uint32
		name string
	}{
		{s.GetOpening(), "opening"}, {s.GetStalled(), "stalled"}, {s.GetQueued(), "queued"},
		{s.GetVacant(), "vacant"}, {s.GetCordoned(), "cordoned"}, {s.GetIdle(), "idle"},
	} {
		if state.n > 0 {
			parts = append(parts, number(state.n)+" "+state.name)
		}
	}
	// A leader that reports no opens has its shards open from its election, also in a crash loop.
	if n := s.GetFailing().GetCount(); n > s.GetShards()-s.GetOpen() {
		parts = append(parts, "but "+number(n)+" failing until a leader lasts a minute")
	}
	return strings.Join(parts, ", ")
}

func sharesText(s *controlpb.SetStatus) string {
	share := number(s.GetSmallestShare())
	switch {
	case s.GetProcesses() == 0:
		return ""
	case s.GetProcesses() == 1:
		return "; 1 process leads " + share
	case s.GetLargestShare() > s.GetSmallestShare():
		share += " to " + number(s.GetLargestShare())
	}
	return fmt.Sprintf("; %s processes lead %s each", number(s.GetProcesses()), share)
}

// setOutages reports each cause once for a set.
func (a Advisor) setOutages(s *controlpb.SetStatus, now time.Time) (all []outage) {
	for _, c := range s.GetCauses() {
		all = append(all, outage{a.causeTrouble(s, c), int(c.GetShards())})
	}
	if s.GetStalled() > 0 {
		all = append(all, outage{a.stallTrouble(s), int(s.GetStalled())})
	}
	// A shard that is passed on before each load ends is neither vacant nor stalled, and no attempt has failed.
	set, since := []string{s.GetName()}, s.GetUnservedSince()
	if summary.Outage(s) == 0 && since != nil && now.Sub(a.found.began(ShardsNotServed, set, since.AsTime(), now)) > longOutage {
		all = append(all, outage{setTrouble(s,
			setSubject(s, s.GetOpening(), "is", "are")+" still opening; the outage began "+a.whenBegan(ShardsNotServed, set, since.AsTime(), now),
			"wait for the loads, and do not move the shards meanwhile; "+a.command("mesh", "leaders", "status", "--scope", patternOf(s))+" marks them",
		), int(s.GetOpening())})
	}
	return all
}

func (a Advisor) causeTrouble(s *controlpb.SetStatus, c *controlpb.VacancyCause) Trouble {
	have := setSubject(s, c.GetShards(), "has", "have")
	lists := a.command("mesh", "leaders", "status", "--scope", patternOf(s), "--vacant") + " lists the shards"
	why, todo := "", lists
	if examples := c.GetExamples(); len(examples) > 0 {
		todo = a.command("mesh", "leaders", "explain", "--scope", examples[0]) + " says why each candidate is not elected"
	}
	switch c.GetReason() {
	case summary.Queued:
		return setTrouble(s, setSubject(s, c.GetShards(), "is", "are")+" queued for election",
			"wait; shards are elected in batches. If the number does not fall, see docs/runbooks/overload.md")
	case registry.VacantNobodyStands:
		if c.GetShards() == s.GetShards() {
			lists = "if the set is no longer needed, run " + a.command("mesh", "scopes", "retire", shellword.Name(patternOf(s)))
		}
		return setTrouble(s, have+" no candidate", "start the workers; "+lists)
	case registry.VacantAtCapacity:
		todo = adviceAtCapacity + "; " + lists
	case registry.VacantStarting:
		todo = adviceStarting
	case registry.VacantRests:
		why = "the candidates are backing off, because earlier work is still running or has just failed"
	case registry.VacantFull:
		why = "the candidates already lead the maximum number of scopes"
	case registry.VacantCordoned:
		why = "the candidates are cordoned"
	}
	return setTrouble(s, have+" no leader: "+cmp.Or(why, generalReasons[c.GetReason()], "the candidates are not eligible: "+c.GetReason()), todo)
}

func (a Advisor) stallTrouble(s *controlpb.SetStatus) Trouble {
	shares := s.GetShares()[:min(len(s.GetShares()), int(s.GetStalledProcesses()))]
	names := each(shares, func(p *controlpb.ProcessShare) string { return Name(p.GetMemberId(), p.GetProcess()) })
	stalled := setSubject(s, s.GetStalled(), "is", "are") + " stalled: "
	if len(names) == 1 {
		t := a.unopenedTrouble(shares[0].GetMemberId(), shares[0].GetProcess(), int(s.GetStalled()), s.GetStalledExamples(), s.GetStalledFor().AsDuration())
		return setTrouble(s, stalled+t.What, t.Todo)
	}
	return setTrouble(s,
		fmt.Sprintf("%s%s have not opened them after up to %v", stalled, firstOf(int(s.GetStalledProcesses()), "processes", names),
			s.GetStalledFor().AsDuration().Round(time.Second)),
		"read their logs; unless they need that long, roll them back; "+a.command("mesh", "leaders", "status", "--scope", patternOf(s))+" marks the shards",
	)
}

func setTrouble(s *controlpb.SetStatus, what, todo string) Trouble {
	return ShardsNotServed.trouble(what, todo, s.GetName())
}

func patternOf(s *controlpb.SetStatus) string { return core.KindShard + "/" + s.GetName() + "/*" }

// setSubject is "orders: 3 of 64 shards", followed by the singular or the plural of a verb.
func setSubject(s *controlpb.SetStatus, n uint32, one, many string) string {
	if n == 1 {
		many = one
	}
	return s.GetName() + ": " + outOf(n, s) + " " + many
}

func outOf(n uint32, s *controlpb.SetStatus) string {
	if s.GetShards() == 1 {
		return number(n) + " of 1 shard"
	}
	return number(n) + " of " + number(s.GetShards()) + " shards"
}

// number separates thousands with commas.
func number(n uint32) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", number(n/1000), n%1000)
}

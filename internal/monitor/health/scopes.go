package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// slowHandOver is how long a leader may take to hand over before that counts as trouble.
const slowHandOver = 10 * time.Second

const adviceAtCapacity = "start more workers, or restart them with a higher capacity"

var adviceStarting = fmt.Sprintf("wait; this takes at most %v", core.ColdStart)

// generalReasons words the reasons for a vacancy that concern no single candidate.
var generalReasons = map[string]string{
	registry.VacantForming:      "the first elections are waiting for more members",
	registry.VacantAtCapacity:   "the candidates have as many shards as their capacities allow",
	registry.VacantStarting:     "the candidates have just started, and take shards in steps",
	registry.VacantUnresponsive: "all candidates are unresponsive",
}

// scopeTroubles explains the scopes that lack a leader, and the handovers that take too long.
func (a Advisor) scopeTroubles(status *controlpb.ReadStatusResponse, now time.Time) (all []Trouble) {
	if wait := status.GetElectionWait().AsDuration(); wait > 0 && status.GetClusterId() == core.DirectCluster {
		if status.GetProcesses() == 0 {
			return nil // nobody is waiting, and the next copy will wait for itself
		}
		what := fmt.Sprintf("no scope has a leader: the store restarted or failed over, so elections wait %v for earlier leases to expire", wait)
		return []Trouble{ElectionsWait.trouble(what, "wait; elections resume automatically")}
	} else if wait > 0 {
		return []Trouble{ElectionsWait.trouble("no scope has a leader: "+recovering(wait), "wait; elections resume automatically")}
	}
	return slices.Concat(a.outageTroubles(status, now), a.workerTroubles(status), addressTroubles(status), a.handOverTroubles(status, now))
}

// outage is a trouble that keeps a number of scopes from being served.
type outage struct {
	Trouble
	scopes int
}

// outageTroubles reports each cause once for each set, and once for all other scopes. The largest outage comes first.
func (a Advisor) outageTroubles(status *controlpb.ReadStatusResponse, now time.Time) (all []Trouble) {
	listed := status.GetVacancies()
	if len(status.GetSets()) > 0 { // their vacancies are summarized below
		listed = status.GetOtherVacancies()
	}
	var outages []outage
	groups, more := groupBy(listed, vacancyCause), int(status.GetVacantScopes())-len(listed)
	for _, scopes := range groups {
		outages = append(outages, outage{a.vacancyTrouble(scopes), len(scopes)})
	}
	for _, s := range status.GetSets() {
		outages, more = append(outages, a.setOutages(s, now)...), more-int(s.GetVacant()+s.GetQueued())
	}
	if more > 0 && len(groups) == 1 && len(listed) > 1 { // the others probably have the same cause, but the status does not say
		outages[0].What += fmt.Sprintf("; another %s no leader either", count(more, "scope has", "scopes have"))
		outages[0], more = outage{outages[0].standsForMore(summary.Vacant), len(listed) + more}, 0
	}
	outages = append(a.failingOutages(status, now), outages...)
	slices.SortStableFunc(outages, func(a, b outage) int { return cmp.Compare(b.scopes, a.scopes) })
	for _, o := range outages {
		all = append(all, o.Trouble)
	}
	if more > 0 {
		t := ScopeNotServed.trouble(count(more, "more scope has", "more scopes have")+" no leader", a.command("mesh", "leaders", "status", "--vacant"))
		all = append(all, t.standsForMore(summary.Vacant))
	}
	return all
}

func vacancyCause(s *controlpb.Scope) string {
	if expiredLease(s) {
		return "expired Lease" // whoever held it
	}
	return WhyVacant(s)
}

// expiredLease reports whether a scope is a Kubernetes Lease that has expired, and that nobody has tried to take since.
func expiredLease(s *controlpb.Scope) bool {
	return s.GetVacancy().GetLastHolder() != "" && s.GetVacancy().GetReason() == registry.VacantNobodyStands
}

// leaseTrouble explains expired Kubernetes Leases. Their scopes are lease/NAMESPACE/NAME.
func leaseTrouble(scopes []*controlpb.Scope) Trouble {
	namespace, name, _ := strings.Cut(strings.TrimPrefix(scopes[0].GetId(), "lease/"), "/")
	if strings.Contains(name, "_") { // a long name is shortened in the scope's id
		name = "NAME"
	}
	remove := "`kubectl " + shellword.Join("delete", "lease", shellword.Name(name), "--namespace", namespace) + "`"
	if len(scopes) == 1 {
		return ScopeNotServed.trouble(scopes[0].GetId()+" has no leader: "+WhyVacant(scopes[0]),
			"start a controller that takes the Lease; if it is no longer needed, run "+remove+" against this cluster", ids(scopes)...)
	}
	held := each(scopes, func(s *controlpb.Scope) string { return s.GetId() + " last held by " + s.GetVacancy().GetLastHolder() })
	return ScopeNotServed.trouble("Leases have expired: "+someOf("Leases", held),
		"start the controllers that take them; delete each one that is no longer needed, as with "+remove+" against this cluster", ids(scopes)...)
}

// vacancyTrouble explains scopes that have no leader for the same reason.
func (a Advisor) vacancyTrouble(scopes []*controlpb.Scope) Trouble {
	first := scopes[0]
	if expiredLease(first) {
		return leaseTrouble(scopes)
	}
	t := ScopeNotServed.trouble(subject(ids(scopes), "has", "have")+" no leader: "+WhyVacant(first), "", ids(scopes)...)
	switch {
	case first.GetVacancy().GetReason() == registry.VacantAtCapacity:
		t.Todo = adviceAtCapacity
	case first.GetVacancy().GetReason() == registry.VacantStarting && !first.GetVacancy().GetQueued():
		t.Todo = adviceStarting
	case first.GetVacancy().GetReason() != registry.VacantNobodyStands:
		t.Todo = a.command("mesh", "leaders", "explain", "--scope", first.GetId()) + " says why each candidate is not elected"
	case len(scopes) == 1:
		t.Todo = "start a candidate, or run the job again (" + a.command("jobs", "list") + " shows an interrupted run); " +
			a.command("mesh", "leaders", "explain", "--scope", first.GetId()) + " says why its last leader left; " +
			"if the scope is no longer needed, run " + a.command("mesh", "scopes", "retire", shellword.Name(first.GetId()))
	default:
		t.What = subject(ids(scopes), "has", "have") + " no leader: they have no candidates"
		t.Todo = "start the programs that lead them; " + a.command("mesh", "leaders", "status") + " lists the scopes, and " +
			a.command("mesh", "scopes", "retire", "SCOPE") + " removes one that is no longer needed"
	}
	return t
}

// handOverTroubles reports each leader once that is slow to hand over.
func (a Advisor) handOverTroubles(status *controlpb.ReadStatusResponse, now time.Time) (all []Trouble) {
	slow := slices.DeleteFunc(slices.Clone(status.GetHandOvers()), func(s *controlpb.Scope) bool {
		return now.Sub(s.GetHandOver().GetSince().AsTime()) <= slowHandOver || s.GetHandOver().GetPreparing()
	})
	leader := func(s *controlpb.Scope) string { return Leader(s.GetLeader()) }
	for _, scopes := range groupBy(slow, leader) {
		oldest, them := scopes[0], "it"
		todo := a.command("mesh", "leaders", "evict", "--scope", oldest.GetId())
		if len(scopes) > 1 {
			them = "them"
			process := core.ProcessID(oldest.GetLeader().GetLeaderId(), oldest.GetLeader().GetProcess()) // its [Name] may be that of the whole member
			todo += " for one scope, or " + a.command("mesh", "leaders", "evict", "--member", process) + " for all that it leads"
		}
		all = append(all, HandoverSlow.trouble(fmt.Sprintf("%s was asked %s to hand over %s, but has not released %s",
			leader(oldest), a.when(oldest.GetHandOver().GetSince().AsTime(), now), someOf("scopes", ids(scopes)), them), "end its process if it hangs; to start a successor beside its work, run "+todo, leader(oldest)))
	}
	return all
}

// WhyVacant explains why a scope has no leader.
func WhyVacant(s *controlpb.Scope) string {
	if s.GetCordon() != nil {
		return "it is cordoned" + cordonReason(s.GetCordon())
	}
	if s.GetIdle() {
		return "it is idle"
	}
	if wait := s.GetVacancy().GetWait().AsDuration(); wait > 0 {
		return recovering(wait)
	}
	if expiredLease(s) {
		return "the Lease expired; its last holder was " + s.GetVacancy().GetLastHolder()
	}
	if s.GetVacancy().GetQueued() {
		return "it is queued for election"
	}
	member := Name(s.GetVacancy().GetMemberId(), s.GetVacancy().GetProcess())
	switch reason := s.GetVacancy().GetReason(); reason {
	case registry.VacantNobodyStands:
		return "it has no candidates"
	case registry.VacantRests:
		return "candidate " + member + " is backing off, because its earlier work is still running or has just failed"
	case registry.VacantFull:
		return "candidate " + member + " already leads the maximum number of scopes"
	case registry.VacantCordoned:
		return "candidate " + member + " is cordoned"
	default:
		return cmp.Or(generalReasons[reason], "candidate "+member+" is not eligible: "+reason)
	}
}

// recovering explains why there are no elections after a restore or a fence jump.
func recovering(wait time.Duration) string {
	return fmt.Sprintf("after a restore or fence jump, elections wait %v from the registrar's start, until all earlier leases have expired", wait)
}

package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire"
)

// The sentences name at most this many reasons of other candidates, and this many candidates for each reason.
const (
	maxToldReasons    = 5
	maxToldCandidates = 3
)

// sentences returns the explanation for people. The CLI and the page show them as they are.
func (e *explanation) sentences() []string {
	all := []string{e.whoLed(), e.howItBecameVacant(), e.howLongVacant(), e.whyElected(), e.howItEnded(), e.whoFollowed(), e.past.missing}
	if e.present {
		all = append(all, e.whyAhead()...)
		all = append(all, e.notOpen(), e.keepsFailing(), e.howLastRunEnded(), e.cordoned(), e.whyVacant(), e.handover(), e.unmetAssignment(), e.nodeLeads())
		all = append(all, e.whyNotOthers()...)
	}
	return slices.DeleteFunc(all, func(s string) bool { return s == "" })
}

func (e *explanation) whoLed() string {
	t, at := e.leader, timeText(e.atNs)
	switch kind := core.EventKind(e.past.latest.GetKind()); {
	case t != nil && e.present:
		return fmt.Sprintf("%s has led %s since %s, with fencing token %d.", leaderName(t), e.scope, timeText(t.IssuedAtWall), t.Fence)
	case t != nil:
		return fmt.Sprintf("At %s, %s led %s, with fencing token %d. It was elected at %s.", at, leaderName(t), e.scope, t.Fence, timeText(t.IssuedAtWall))
	case e.present && e.status.Spec == nil:
		return e.scope + " is not declared."
	case e.present:
		return e.scope + " has no leader."
	case e.leaderUnknown():
		return fmt.Sprintf("It is not known who led %s at %s.", e.scope, at)
	case e.past.latest == nil, kind == core.EventScopeRetired:
		return fmt.Sprintf("At %s, %s was not declared.", at, e.scope)
	}
	return fmt.Sprintf("At %s, %s had no leader.", at, e.scope)
}

func (e *explanation) howItBecameVacant() string {
	r, _ := e.vacancy()
	switch kind := core.EventKind(r.GetKind()); {
	case e.copied() != "":
		return fmt.Sprintf("The audit trail was %s, and knows nothing about the scope between %s and the next election. "+
			"The last leader that it recorded before then was %s.", e.copied(), timeText(r.WallNs), leaderName(tokenIn(r)))
	case kind.EndsLeadership():
		return fmt.Sprintf("The previous leader, %s, lost the scope at %s because %s.", leaderName(tokenIn(r)), timeText(r.WallNs), e.endText(e.previous()))
	case kind == core.EventScopeDeclared:
		return fmt.Sprintf("There was no previous leader: the scope was declared at %s.", timeText(r.WallNs))
	case kind == core.EventScopeRetired && r.Reason == core.ReasonScopeIdle:
		return fmt.Sprintf("The scope was removed at %s because nobody wanted it.", timeText(r.WallNs))
	case kind == core.EventScopeRetired:
		return fmt.Sprintf("The scope was retired at %s.", timeText(r.WallNs))
	}
	return ""
}

var losses = map[string]string{
	core.ReasonSessionEnded: "it closed its session",
	core.ReasonReplaced:     "it replaced its session after a restart or a lapsed lease",
	core.ReasonExited:       "a witness saw its process exit",
	core.ReasonExpired:      "its session expired",
	core.ReasonSuspected:    "it stopped responding and the scope uses fast failover",
	core.ReasonLapsed:       "its lease was not renewed in time",
	core.ReasonResigned:     "it resigned",
	core.ReasonMoved:        "a restore or a fence jump ended every session",
	core.ReasonScopeRetired: "the scope was retired",
	core.AskRetire:          "the scope was retired",
	core.AskTransfer:        "an operator asked it to hand over, with a transfer or a resign command",
	core.AskDrain:           "it was drained",
	core.AskRebalance:       "the scope was rebalanced",
	core.AskShutdown:        "its process was shutting down",
	core.AskCordon:          "an operator cordoned the scope",
	core.AskAssign:          "a coordinator assigned the scope to another process",
}

// lossText says why a leadership ended.
func lossText(end ending) string {
	r, text := end.record, end.cause()
	if core.DetailsOf(r).WorkFailed {
		text += " after its work had failed"
	}
	if silent := time.Duration(r.SilentNs); silent > 0 && core.EventKind(r.Kind) == core.EventExpired {
		text += fmt.Sprintf(" (it had been silent for at least %s)", durationText(silent)) // nobody counts while the registry is away
	}
	if why := end.why(); why != "" {
		text += fmt.Sprintf(" (reason given: %q)", why)
	}
	return text
}

func (e *explanation) howLongVacant() string {
	switch began, lasted := e.vacancy(); {
	case began == nil, e.copied() != "", core.EventKind(began.Kind) == core.EventScopeRetired:
		return ""
	case e.leader != nil && lasted == 0 && core.EventKind(began.Kind) == core.EventExpired && e.past.latest.GetCorrelationId() != began.CorrelationId &&
		e.leader.ScopeKind == core.KindShard:
		return "The shard was queued from the end of that session until this election."
	case e.leader != nil && lasted == 0:
		return "The election followed at once, so the scope was not vacant."
	case e.leader != nil:
		return fmt.Sprintf("The scope was vacant for %s.", durationText(lasted))
	case e.present:
		return fmt.Sprintf("The scope has been vacant for %s.", durationText(lasted))
	default:
		return fmt.Sprintf("The scope had been vacant for %s.", durationText(lasted))
	}
}

// bases describes each basis from the side of the winner, and from the side of a candidate that it ranks lower.
var bases = map[core.Basis]struct{ won, lost string }{
	core.BasisNotResigned:   {"the other had resigned the scope", "it resigned the scope"},
	core.BasisResponsive:    {"the other was unresponsive", "it is unresponsive"},
	core.BasisAssigned:      {"a coordinator had assigned the scope to it", "the scope is assigned to another process"},
	core.BasisPreferred:     {"it was the scope's preferred member", "the scope prefers another member"},
	core.BasisStable:        {"the other had not been stable for long enough", "it has not been stable for long enough"},
	core.BasisZone:          {"the scope preferred its zone", "the scope prefers another zone"},
	core.BasisPriority:      {"it had a higher priority", "it has a lower priority"},
	core.BasisSpread:        {"its zone led fewer scopes of this family", "its zone leads more scopes of this family"},
	core.BasisWaited:        {"it had waited longer for the job", "it came later to the job"},
	core.BasisLoad:          {"it led fewer scopes for its weight", "it leads more scopes for its weight"},
	core.BasisMemberID:      {"all else was equal and its member id came first", "all else is equal and its member id comes later"},
	core.BasisNewerSession:  {"all else was equal and its session was newer", "all else is equal and its session is older"},
	core.BasisFormerOwner:   {won: "it had led the shard before"},
	core.BasisOnlyCandidate: {won: "no other candidate could be elected"},
	core.BasisSuccessor:     {won: "it was the successor chosen for the handover"},
	core.BasisCancelled:     {won: "its own handover had been cancelled"},
	core.BasisLeaseTaken:    {won: "it took the Kubernetes Lease"},
}

func (e *explanation) whyElected() string {
	r := e.past.election()
	if r == nil {
		return ""
	}
	d, won := core.DetailsOf(r), leaderName(e.leader)+" won"
	if d.RunnerUp != "" {
		won += " over " + d.RunnerUp
	}
	switch {
	case d.Basis == "":
		return "The audit trail does not say why it won, because the election took place before protocol 5."
	case d.CoordinatorScope != "" && (d.Basis == core.BasisAssigned || d.Basis == core.BasisSuccessor):
		return fmt.Sprintf("%s because the coordinator %s had assigned the scope to it, as the leader of %s with fencing token %d.",
			won, d.Coordinator, d.CoordinatorScope, d.CoordinatorFence)
	}
	return fmt.Sprintf("%s because %s.", won, cmp.Or(bases[d.Basis].won, "of "+string(d.Basis)))
}

// whyAhead returns a sentence for each criterion that now ranks the leader ahead of another candidate. Zones and
// priorities are always named. The load is named only after a handover, whose election record gives no criterion.
func (e *explanation) whyAhead() (all []string) {
	ranked := e.contest.Candidates
	if len(ranked) == 0 || !ranked[0].Leader || ranked[0].Obstacle != "" {
		return nil
	}
	handedOver := e.past.election() != nil && core.DetailsOf(e.past.election()).Basis == core.BasisSuccessor
	told := map[core.Basis]bool{}
	for _, c := range e.others() {
		if c.Obstacle != "" || c.Ahead || told[c.Basis] {
			continue
		}
		told[c.Basis] = true
		why := advantage(ranked[0], c)
		if why == "" && handedOver && c.Basis == core.BasisLoad {
			why = "it leads fewer other scopes for its weight"
		}
		if why != "" {
			all = append(all, fmt.Sprintf("%s now ranks ahead of %s because %s.", leaderName(e.leader), ProcessName(c.MemberID, c.Process), why))
		}
	}
	return all
}

// advantage says what puts the leader ahead of c, if that is its member, its zone or its priority.
func advantage(leader, c registry.Candidate) string {
	switch c.Basis {
	case core.BasisPreferred:
		return "the scope prefers its member, " + leader.MemberID
	case core.BasisZone:
		return fmt.Sprintf("the scope prefers its zone, %s, to %s", zoneText(leader), zoneText(c))
	case core.BasisPriority:
		return fmt.Sprintf("its priority, %d, is higher than %d", leader.Priority, c.Priority)
	case core.BasisSpread:
		return fmt.Sprintf("its zone, %s, leads fewer other scopes of this family than %s", zoneText(leader), zoneText(c))
	}
	return ""
}

func zoneText(c registry.Candidate) string { return cmp.Or(c.Zone, "the unnamed zone") }

func (e *explanation) cordoned() string {
	c := e.cordon
	if c == nil {
		return ""
	}
	text := "The scope has been cordoned since " + timeText(c.Since.AsTime().UnixNano())
	if c.Actor != "" {
		text += " by " + c.Actor
	}
	if c.Why != "" {
		text += fmt.Sprintf(" (reason given: %q)", c.Why)
	}
	return text + ", so nobody is elected until it is uncordoned."
}

// whyVacant gives the reasons that concern no single candidate.
func (e *explanation) whyVacant() string {
	switch v := e.status.Vacancy; {
	case e.leader != nil || e.status.Spec == nil:
		return ""
	case v.Reason == registry.VacantNobodyStands:
		return "No process campaigns for it."
	case v.Wait > 0:
		return "Elections are waiting for the leases from before a restore or a fence jump to expire."
	case v.Queued:
		return "It is queued for election: a candidate can take it, and shards are elected in batches."
	case v.Reason == registry.VacantStarting:
		return "Its candidates have just started, and take shards in steps."
	case v.Reason == registry.VacantAtCapacity:
		return "No candidate has room for it; start more workers, or raise their capacity."
	case v.Reason == registry.VacantForming:
		return "Elections are waiting for the first members."
	}
	return ""
}

func (e *explanation) handover() string {
	ask := e.status.Ask
	if ask == nil {
		return ""
	}
	to := ""
	if ask.To != "" {
		to = " to " + ProcessName(ask.To, e.details.Successor)
	}
	return fmt.Sprintf("A handover%s (%s) has been pending since %s.", to, ask.Reason, timeText(ask.Since))
}

func (e *explanation) unmetAssignment() string {
	a := e.details.Assignment
	if a.Assigned == nil || a.Unmet == "" {
		return ""
	}
	return fmt.Sprintf("The scope is assigned to %s, but %s.", ProcessName(a.Assigned.MemberId, a.Assigned.Process), e.whyUnmet())
}

// whyUnmet returns a clause in which "it" is the assignee.
func (e *explanation) whyUnmet() string {
	unmet := e.details.Assignment.Unmet
	if i := slices.IndexFunc(e.contest.Candidates, func(c registry.Candidate) bool { return c.Obstacle == unmet && e.isAssignee(c) }); i >= 0 {
		return e.obstacleText(e.contest.Candidates[i])
	}
	return DescribeObstacle(unmet)
}

func (e *explanation) isAssignee(c registry.Candidate) bool {
	to := e.details.Assignment.Assigned
	return to.GetMemberId() == c.MemberID && (to.GetProcess() == "" || to.GetProcess() == c.Process)
}

// obstacleText says why a candidate cannot be elected.
func (e *explanation) obstacleText(c registry.Candidate) string {
	switch by := c.CordonedBy; {
	case by == "":
		return DescribeObstacle(c.Obstacle)
	case by == c.MemberID:
		return "an operator has cordoned or drained its member, " + by
	case by == core.ProcessID(c.MemberID, c.Process):
		return "an operator has cordoned or drained that process"
	default:
		return "an operator has drained its zone, " + by
	}
}

func (e *explanation) nodeLeads() string {
	if !e.details.LedByNode {
		return ""
	}
	return "The leader is a node, which does no work for the scope. To leave it to your programs, set ledBy: members for it in every node's configuration."
}

// whyNotOthers returns one sentence for each reason that keeps candidates from leading.
func (e *explanation) whyNotOthers() (all []string) {
	others := e.others()
	if len(others) == 0 && e.leader != nil {
		if e.direct && e.lastRun != nil {
			return []string{"Callers that wait for this job are not listed, because they have no sessions."}
		}
		return []string{"No other process campaigns for the scope."}
	}
	var reasons []string
	names, untold := map[string][]string{}, 0
	for _, c := range others {
		_, why := e.whyNot(c)
		if names[why] == nil && len(reasons) == maxToldReasons {
			untold++
			continue
		}
		if names[why] == nil {
			reasons = append(reasons, why)
		}
		names[why] = append(names[why], ProcessName(c.MemberID, c.Process))
	}
	for _, why := range reasons {
		if group := names[why]; len(group) == 1 {
			all = append(all, fmt.Sprintf("%s does not lead because %s.", group[0], why))
		} else {
			all = append(all, fmt.Sprintf("%s do not lead because %s.", listText(group), ofSeveral(why)))
		}
	}
	if untold > 0 {
		all = append(all, fmt.Sprintf("Candidates with other reasons: %d.", untold))
	}
	return all
}

var plurals = strings.NewReplacer(
	"its member id comes", "their member ids come", "its session is", "their sessions are",
	"its member", "their member", "its zone", "their zone", "that process", "each of them", "this candidate", "each of them",
)

// ofSeveral turns a clause about one candidate into a clause about several.
func ofSeveral(clause string) string {
	if rest, ok := strings.CutPrefix(clause, "it "); ok {
		return "each " + rest
	}
	if strings.HasPrefix(clause, "the scope ") { // its pronouns do not refer to the candidate
		return clause
	}
	return plurals.Replace(clause)
}

// whyNot returns a fixed string and a clause that say why a candidate does not lead.
func (e *explanation) whyNot(c registry.Candidate) (reason, clause string) {
	a := e.details.Assignment
	switch unmet := e.leader != nil && a.Assigned != nil && a.Unmet != ""; {
	case c.Obstacle != "":
		return string(c.Obstacle), e.obstacleText(c)
	case c.HeldBack != "":
		return string(c.HeldBack), e.whyHeldBack(c)
	case unmet && e.isAssignee(c):
		return string(a.Unmet), e.whyUnmet()
	case unmet:
		return string(registry.ObstacleAssigned), fmt.Sprintf("the scope is assigned to %s, which does not lead yet because %s",
			ProcessName(a.Assigned.MemberId, a.Assigned.Process), e.whyUnmet())
	case e.leader == nil && (c.Ahead || c.Basis == ""):
		return "next", "the election has not taken place yet"
	case !c.Ahead:
		return string(c.Basis), cmp.Or(bases[c.Basis].lost, "it ranks lower")
	case e.contest.Stays != "":
		return string(e.contest.Stays), DescribeObstacle(e.contest.Stays)
	}
	return "incumbent", "a leader keeps its scope until it fails or is asked to hand over, although this candidate would win an election now"
}

// whyHeldBack tells a worker that prepares from one that opens shards, because both have the same reason.
func (e *explanation) whyHeldBack(c registry.Candidate) string {
	switch ask := e.status.Ask; {
	case c.HeldBack == registry.ObstacleOpening && c.PrepareFailed:
		return "it has failed in Prepare or took longer than Options.PrepareTimeout, and is trying again"
	case ask != nil && ask.Preparing && e.status.Successor == c.Session:
		return "it is still running Prepare for this scope, which Options.PrepareTimeout limits"
	}
	return DescribeObstacle(c.HeldBack)
}

var obstacles = map[registry.Obstacle]string{
	"moving":          "the handover to it is under way",
	"absent":          "it has no live session",
	"not-campaigning": "it does not campaign for the scope",
	"cordoned":        "an operator has cordoned or drained it, its member or its zone",
	"scope-cordoned":  "the scope is cordoned",
	"ineligible":      "gossip reports its member as dead, gone or of an unsupported version",
	"backing-off":     "it is backing off from the scope",
	"full":            "it leads as many scopes as one process may",
	"at-capacity":     "it has as many shards as its capacity allows",
	"opening":         "it must first prepare or open the shards that it has been given",
	"stalled":         "it has long been opening other shards",
	"failing":         "it has recently failed to open a shard or to prepare within Options.PrepareTimeout, or died with shards, and is tried again after a pause",
	"unresponsive":    "it is unresponsive",
	"forming":         "elections have not started yet",
	"handover":        "another handover of the scope is pending",
	"loading":         "the leader is still opening the shard",
	"running-job":     "the leader is running a job",
	"held":            "the scope is held in place after an operator's transfer or resign command",
	"unprepared":      "a recent handover failed in Prepare or took too long; see the successor's Options.PrepareTimeout",
	"settling":        "it lost the scope recently and must first stay responsive for a while",
	"queued":          "the handover to it has not started yet",
	"assigned":        "a coordinator has assigned the scope",
}

// DescribeObstacle returns a clause in which "it" is the process that does not lead.
func DescribeObstacle(o registry.Obstacle) string { return cmp.Or(obstacles[o], string(o)) }

func leaderName(t *core.Token) string { return ProcessName(t.LeaderID, wire.TokenOf(*t).Process) }

// ProcessName returns MEMBER/PROCESS, or only the member if the process has the same name, as that of a node does,
// or none.
func ProcessName(member, process string) string {
	if process == member || process == "" {
		return member
	}
	return core.ProcessID(member, process)
}

// listText joins two or more names, and counts those that are too many to list.
func listText(names []string) string {
	if len(names) > maxToldCandidates+1 {
		return fmt.Sprintf("%s and %d others", strings.Join(names[:maxToldCandidates], ", "), len(names)-maxToldCandidates)
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

// timeText rounds up to the millisecond, so that asking about a printed time finds the event that it belongs to.
func timeText(ns int64) string {
	return time.Unix(0, ns).Add(time.Millisecond - 1).Truncate(time.Millisecond).UTC().Format(time.RFC3339Nano)
}

func durationText(d time.Duration) string {
	switch {
	case d >= time.Minute:
		return d.Round(time.Second).String()
	case d < time.Millisecond:
		return "less than 1ms"
	}
	return d.Round(time.Millisecond).String()
}

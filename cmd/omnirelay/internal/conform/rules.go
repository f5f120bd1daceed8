package conform

import "slices"

// Rule is the name of a rule in docs/build/members.md.
type Rule string

// The rules, in the order of the manual.
const (
	SteadyClock  Rule = "steady-clock"
	SendTime     Rule = "send-time"
	LeaseLength  Rule = "lease-length"
	CheckFirst   Rule = "check-first"
	FinalExpiry  Rule = "final-expiry"
	ViewOrder    Rule = "view-order"
	StopFirst    Rule = "stop-first"
	Keepalives   Rule = "keepalives"
	FencingToken Rule = "fencing-token"
	Handover     Rule = "handover"
	Failover     Rule = "failover"
	SessionEnd   Rule = "session-end"
	RequestID    Rule = "request-id"
	Renewal      Rule = "renewal"
	JobNext      Rule = "job-next"
	JobCampaign  Rule = "job-campaign"
	JobLease     Rule = "job-lease"
	JobRetry     Rule = "job-retry"
	JobResult    Rule = "job-result"
	TryLock      Rule = "try-lock"
)

// scenario is one test of a rule.
type scenario struct {
	rule    Rule
	name    string
	play    func(*trial) // called when the member has opened its first session, or called TakeRun
	setting setting      // how the nodes behave at first
	job     jobSetting
	pauses  bool
}

var scenarios = []scenario{
	{rule: SteadyClock, name: "a pause outlasts the lease", play: longPause, pauses: true},
	{rule: SendTime, name: "an acknowledgement is delayed", play: delayedAcknowledgement},
	{rule: LeaseLength, name: "acknowledgements are lost", play: lostAcknowledgements, setting: setting{drift: largeDrift}},
	{rule: LeaseLength, name: "a grant precedes the first acknowledgement", play: earlyGrant, setting: setting{holdKeepalives: true}},
	{rule: CheckFirst, name: "an action is due right after a pause", play: checkAfterPause, pauses: true},
	{rule: CheckFirst, name: "the scope is taken away", play: scopeTaken},
	{rule: FinalExpiry, name: "acknowledgements resume after the lease", play: lateAcknowledgements},
	{rule: ViewOrder, name: "an old view grants the scope", play: oldViewGrants, setting: setting{noElections: true}},
	{rule: ViewOrder, name: "an old view lacks the scope", play: oldViewRevokes},
	{rule: ViewOrder, name: "an incremental view is lost", play: viewAfterGap},
	{rule: StopFirst, name: "the work is slow to stop", play: slowWork},
	{rule: StopFirst, name: "a view overtakes the resignation", play: viewAfterResignation},
	{rule: Keepalives, name: "a keepalive fails", play: failedKeepalive},
	{rule: FencingToken, name: "the member is elected twice", play: secondElection},
	{rule: Handover, name: "a handover is requested", play: handover(false)},
	{rule: Handover, name: "a handover is final", play: handover(true)},
	{rule: Failover, name: "a node crashes", play: nodeFails(crashed)},
	{rule: Failover, name: "a node shuts down", play: nodeFails(unavailable)},
	{rule: Failover, name: "a node goes silent", play: nodeFails(silent)},
	{rule: SessionEnd, name: "the cluster ends the session", play: sessionEnds},
	{rule: RequestID, name: "the reply to OpenSession is lost", play: lostReply, setting: setting{loseReply: true}},
	{rule: Renewal, name: "the old certificate expires", play: certificateExpires(oldCA)},
	{rule: Renewal, name: "the CA is replaced", play: certificateExpires(newCA)},
	{rule: Renewal, name: "a node crashes while the files are being replaced", play: halfRenewed},
}

// RuleNames lists the rules in the order of the manual.
func RuleNames() (names []string) {
	for _, s := range slices.Concat(scenarios, jobScenarios, tryScenarios) {
		names = append(names, string(s.rule))
	}
	return slices.Compact(names)
}

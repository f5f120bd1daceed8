package conform

import (
	"slices"

	"github.com/omnirelay/leadership/wire/controlpb"
)

var jobScenarios = []scenario{
	{rule: JobNext, name: "another process runs the job, and fails", play: watchThenTake, job: jobSetting{busy: true}},
	{rule: JobNext, name: "another process completes the key", play: watchThenStop, job: jobSetting{busy: true}},
	{rule: JobCampaign, name: "the caller must campaign", play: runAsCandidate, job: jobSetting{needsCandidacy: true}},
	{rule: JobCampaign, name: "BeginRun finds the key completed", play: overtaken, job: jobSetting{needsCandidacy: true, overtaken: true}},
	{rule: JobLease, name: "a run precedes the first acknowledgement", play: earlyRun, setting: setting{holdKeepalives: true}},
	{rule: JobLease, name: "a run gets a long lease", play: longLease, job: jobSetting{longLease: true}},
	{rule: JobLease, name: "a run ends before its work starts", play: lostRun, job: jobSetting{loseRun: true}},
	{rule: JobRetry, name: "the reply to TakeRun is lost", play: lostTake, setting: setting{loseReply: true}},
	{rule: JobResult, name: "the report of a success fails", play: failedReport},
}

// works is the condition that the member has started its work.
func (t *trial) works(*cluster) bool { return t.working != 0 }

func campaigns(c *cluster) bool { return c.latest() != nil && c.latest().campaigns }

// skipWithoutOpen ends a scenario about taken sessions if the member opens its own.
func (t *trial) skipWithoutOpen() {
	t.expect(func(c *cluster) bool { return len(c.takes) > 0 }, t.obstacle("the member does not call TakeRun."))
	if t.holds(func(c *cluster) bool { return c.takes[0].Open == nil }) {
		t.fail(failure{rule: t.rule, verdict: Skipped, certain: true, detail: "The member opens its own sessions, so it is never told to run."})
	}
}

// expectWatches waits until the member has repeated its watch.
func (t *trial) expectWatches() {
	t.expect(func(c *cluster) bool {
		ids := map[string]bool{}
		for _, r := range c.takes {
			if r.Wait.AsDuration() > 0 {
				ids[r.RequestId] = true
			}
		}
		return len(ids) >= 2
	}, t.suspicion("After each answer watch, the member must call TakeRun with wait and a new request id."))
	t.forbid(1, campaigns, t.suspicion("The member campaigns although it was told to watch. If it died, it would be elected and block the job."))
}

func watchThenTake(t *trial) {
	t.expectWatches()
	t.script(func(c *cluster) { c.busy = false })
	t.expect(t.leadsAfter(0), t.suspicion("The member did not run the job after it was told to take it."))
	t.forbid(1, func(c *cluster) bool {
		return slices.ContainsFunc(c.takes, func(r *controlpb.TakeRunRequest) bool { return r.CallId != c.takes[0].CallId })
	}, t.proof("The member changed its callId, which would lose its place in line."))
}

func watchThenStop(t *trial) {
	t.expectWatches()
	var asked int
	t.script(func(c *cluster) { c.completed, asked = true, len(c.takes) })
	t.forbid(roundsPerTTL, func(c *cluster) bool { return t.works(c) || campaigns(c) || len(c.takes) > asked+1 },
		t.suspicion("The member went on although it was told to stop."))
}

func runAsCandidate(t *trial) {
	t.expect(t.leadsAfter(0), t.suspicion("The member did not campaign and then run the job."))
	t.forbid(1, func(c *cluster) bool { return !c.begun[t.working] }, t.proof("The member started its work without BeginRun."))
}

func overtaken(t *trial) {
	t.expect(func(c *cluster) bool { return t.works(c) || c.completed && c.leader == nil },
		t.suspicion("The member must call BeginRun once it is elected, and release the scope if the key is completed."))
	t.forbid(roundsPerTTL/4, t.works, t.proof("The member started its work although BeginRun did not allow it."))
}

func earlyRun(t *trial) {
	t.expect(func(c *cluster) bool { return len(c.keepalives) > 0 }, t.suspicion("The member does not renew the session of its run."))
	t.forbid(roundsPerTTL/4, t.works, t.proof("The member started its work before a keepalive was acknowledged."))
	t.script(func(c *cluster) { c.holdKeepalives = false })
	t.lead()
}

func longLease(t *trial) {
	t.skipWithoutOpen()
	t.lead()
	t.expect(func(c *cluster) bool { return len(c.keepalives) >= 5 },
		t.suspicion("The member must renew a long lease at the keepaliveInterval of the answer, and not every fifth of its TTL."))
	t.withholdAcknowledgements()
	t.forbid(roundsPerTTL*5/4, t.stopped, t.suspicion("The member stopped after the TTL that it had asked for, although its lease is longer."))
}

func lostRun(t *trial) {
	t.skipWithoutOpen()
	t.expect(t.works, t.suspicion("The member did not take again after it had lost its run."))
	t.forbid(1, func(*cluster) bool { return t.working == firstFence+1 }, t.proof("The member started its work although no view showed its fence."))
	t.forbid(1, func(c *cluster) bool { return len(c.sessions) > 0 && c.sessions[0].abandoned },
		t.suspicion("The member took again without closing the session of its lost run."))
}

func lostTake(t *trial) {
	t.skipWithoutOpen()
	t.expect(func(c *cluster) bool { return len(c.takes) > 1 }, t.suspicion("The member does not retry TakeRun after unavailable."))
	t.forbid(1, func(c *cluster) bool { return c.takes[1].RequestId != c.takes[0].RequestId },
		t.proof("The member repeated TakeRun under another request id, so its first run would block the job."))
	t.lead()
}

func failedReport(t *trial) {
	fence := t.lead()
	t.script(func(c *cluster) { c.failReleases = true })
	t.finish()
	t.expect(func(c *cluster) bool { return c.released == fence }, t.suspicion("The member did not release the scope after its work."))
	t.script(func(c *cluster) { c.failReleases = false })
	t.expect(func(c *cluster) bool { return c.completed },
		t.suspicion("The success was not recorded. The member must list it under finished in Resign, and retry until a node answers."))
}

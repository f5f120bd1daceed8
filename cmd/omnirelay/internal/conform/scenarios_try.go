package conform

import "github.com/omnirelay/leadership/internal/member/obstacle"

var tryScenarios = []scenario{
	{rule: TryLock, name: "the scope is free", play: freeLock},
	blocked("another process holds the lock", jobSetting{obstacle: obstacle.Led}),
	blocked("the scope is cordoned", jobSetting{obstacle: obstacle.ScopeCordoned}),
	blocked("the member is cordoned", jobSetting{obstacle: obstacle.MemberCordoned}),
	blocked("the zone is drained", jobSetting{obstacle: obstacle.ZoneDrained}),
	blocked("the process is cordoned", jobSetting{obstacle: obstacle.ProcessCordoned}),
	blocked("a cordon follows the take", jobSetting{obstacle: obstacle.MemberCordoned, needsCandidacy: true}),
}

func blocked(name string, job jobSetting) scenario {
	return scenario{rule: TryLock, name: name, play: blockedLock, setting: setting{noElections: true}, job: job}
}

func (t *trial) isBusy(*cluster) bool { return t.gaveUp }

func freeLock(t *trial) {
	t.expect(func(c *cluster) bool { return t.isBusy(c) || t.leadsAfter(0)(c) }, t.suspicion("The member did not take a free lock."))
	t.forbid(1, t.isBusy, t.proof("The member gave up although no node told it to stop."))
	t.finish()
	t.expect(func(c *cluster) bool { return c.leader == nil }, t.suspicion("The member did not release the lock after its work."))
}

func blockedLock(t *trial) {
	t.expect(t.isBusy, t.suspicion("The member must give up and print busy when TakeRun or ExplainWait says stop."))
	t.expect(func(c *cluster) bool { return !campaigns(c) || !c.latest().live }, t.suspicion("The member gave up, but still campaigns."))
}

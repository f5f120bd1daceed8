package transition

import (
	"cmp"
	"hash/crc32"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

func owns(x *logpb.Session, sc *logpb.Scope) bool {
	return x.Process != "" && crc32.ChecksumIEEE([]byte(x.MemberId+"/"+x.Process)) == sc.FormerOwner
}

// checkOwnerKept checks that a shard remembers a leader whose session has ended, unless that only stood in for a short time.
func (s *Step) checkOwnerKept(had, sc *logpb.Scope) {
	x := s.Before.leader(had)
	if !s.Before.isShard(had) || x.GetProcess() == "" || s.After.session(x.Id) != nil || len(s.Outcome.Commands) != 1 {
		return
	}
	stoodIn := had.FormerOwner != 0 && time.Duration(s.WallNs-had.IssuedWallNs).Abs() < 10*time.Second+time.Duration(x.TtlNs)
	stays := stoodIn && !s.servedUntilOutage(x, had) || s.Before.orphaned(had) // for an orphan, the end of its session has decided
	if stays && sc.FormerOwner != had.FormerOwner || !stays && !owns(x, sc) {
		s.Fail(check.FormerOwnerProperty, sc.Spec.Id, "revision %d turns {%v} into {%v}", s.After.Revision, had, sc)
	}
}

// servedUntilOutage reports whether the entry resumes a worker that had opened the shard of an absent owner.
func (s *Step) servedUntilOutage(x *logpb.Session, had *logpb.Scope) bool {
	c := s.Outcome.Commands[0].GetOpenSession()
	return c.GetReplaces() == x.Id && (c.AfterOutage || s.After.ClusterId == core.DirectCluster) && reports(x, had) && !had.Opening &&
		!slices.ContainsFunc(s.Before.Sessions, func(o *logpb.Session) bool { return owns(o, had) })
}

// checkAbsentOwnerKept checks that a shard remembers its former owner while it is balanced among other processes.
func (s *Step) checkAbsentOwnerKept(had, sc *logpb.Scope) {
	from, to, reason := s.After.leader(had), s.After.session(receiver(had)), had.Ask.GetReason()
	if len(s.Outcome.Commands) != 1 || s.Outcome.Commands[0].GetResign() == nil ||
		reason != core.AskRebalance && reason != core.AskAssign || from == nil || to == nil {
		return
	}
	if s.After.eligible(from, had) && !owns(from, had) && !owns(to, had) && sc.FormerOwner != had.FormerOwner {
		s.Fail(check.FormerOwnerProperty, sc.Spec.Id, "revision %d turns {%v} into {%v}", s.After.Revision, had, sc)
	}
}

// owner returns the newest session of the former owner that campaigns for the shard, or nil.
func (c *contest) owner() (owner *logpb.Session) {
	for _, x := range c.After.Sessions {
		if _, stands := priority(x, c.scope); stands && owns(x, c.scope) && !c.After.excluded(x) {
			owner = x
		}
	}
	return owner
}

// checkFormerOwner checks that the former owner wins if only a tolerable load speaks against it, and not otherwise. It reports
// whether that has decided the election.
func (c *contest) checkFormerOwner(d core.Details, winner *logpb.Session) (decided bool) {
	owner := c.owner()
	decided = d.Basis == core.BasisFormerOwner
	if c.incumbent != nil || owner.GetResumed() && c.scope.Spec.Placement != nil { // the owner, or its stability, is not the stored one
		return decided
	}
	due, load := false, func(x *logpb.Session) int { return cmp.Or(c.share(x), c.led[x.Id]+1) }
	if owner != nil && c.After.pooled(c.scope) && c.able(owner) && !c.skipped[owner.Id] && !owner.Noted {
		if rival := c.runnerUp(owner, d); rival != nil {
			due = c.compare(rival, owner).order < 0 && !c.wantedMore(rival, owner) &&
				(load(rival)*int(owner.Weight) >= (load(owner)-1)*int(rival.Weight) || c.regains(owner))
		}
	}
	if owner == winner && c.regains(owner) && c.After.pooled(c.scope) && reports(owner, c.scope) {
		rival := c.runnerUp(owner, d) // a worker that is back from an outage wins as the owner even if it ranks first
		due = due || rival == nil || c.compare(rival, owner).order > 0
	}
	if due != decided || due && winner != owner {
		c.Fail(check.FormerOwnerProperty, c.scope.Spec.Id, "revision %d elects session %d for {%v} as %s, and the former owner is session %d",
			c.After.Revision, winner.Id, c.scope, d.Basis, owner.GetId())
	}
	return decided
}

// checkResumed checks that the new session of a process takes part in the elections for its shards after an outage.
func (s *Step) checkResumed(c *logpb.OpenSession, x *logpb.Session) {
	if !c.AfterOutage && (c.Replaces == 0 || s.After.ClusterId != core.DirectCluster) {
		return
	}
	for _, r := range s.Outcome.Records {
		sc := s.After.scope(r.Scope)
		if !isElection(r) || r.Session == x.Id || !s.After.pooled(sc) || !s.canTake(x, sc) || s.paused(x) {
			continue
		}
		due := owns(x, sc) && s.After.led[x.Id] == 0 && sc.Spec.Placement == nil && sc.Assigned == nil && noWorse(x, s.After.leader(sc), sc)
		if due || owns(x, sc) && core.DetailsOf(r).Basis == core.BasisOnlyCandidate {
			s.Fail(check.FormerOwnerProperty, r.Scope, "revision %d gives %s away before session %d can campaign", r.Revision, r.Scope, x.Id)
		}
	}
}

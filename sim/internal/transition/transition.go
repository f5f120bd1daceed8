// Package transition checks what one log entry did to the registry. It compares the states before and after the entry
// with what the entry's command promises, so a broken promise shows at once, and not only if it later does harm.
//
// The checks read only the replicated state. They use none of the registry's indexes, and search by brute force.
package transition

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// Fail reports a broken promise. The scope may be empty.
type Fail func(p check.Property, scope, format string, args ...any)

// Step is one applied entry.
type Step struct {
	Before, After *State
	Term          uint64
	WallNs        int64
	MaxShards     *uint32 // the entry's limit; nil: none
	Outcome       *registry.Outcome
	Limits        registry.Limits
	Fail          Fail

	command *logpb.Command // the entry's only command; nil: it has none or several
	result  *core.Result
	// earlier is the outcome of the preceding commands, if the step is only a part of its entry.
	earlier registry.Outcome
	work    *shardWork // shared by the parts of an entry
}

// Check checks the step. The rules of protocols that are only replayed are left to the recorded logs.
func (s *Step) Check() {
	if s.Before.RulesVersion < registry.OldestServed {
		s.checkVersions()
		return
	}
	s.work = cmp.Or(s.work, &shardWork{})
	s.checkState()
	s.checkOrphans()
	s.checkChanges()
	s.checkJobs()
	s.checkJobRoom()
	if len(s.Outcome.Commands) > 1 {
		s.checkBatch()
	}
	if len(s.Outcome.Commands) != 1 {
		return
	}
	s.command, s.result = s.Outcome.Commands[0], s.Outcome.Results[0]
	if s.command.GetKeeper() == nil && !s.executed() {
		s.unchanged("was not executed")
		return
	}
	if c := s.command.GetStand(); c.GetOnce() {
		s.take(c)
	} else {
		s.checkCommand()
		s.checkElections()
	}
	s.checkReports()
	s.checkPace()
}

// executed reports whether the command was neither a retry nor held back by the version gate.
func (s *Step) executed() bool {
	id := s.command.RequestId
	retry := slices.ContainsFunc(s.Before.Replies, func(r *logpb.Reply) bool { return r.RequestId == id })
	tooOld := !retry && s.command.Base < s.Before.ReplyHorizon
	s.want(tooOld == (s.code() == core.CodeTooOld), "", "has base %d, and replies up to %d are forgotten", s.command.Base, s.Before.ReplyHorizon)
	return !retry && !tooOld && s.code() != core.CodeUnsupported
}

func (s *Step) checkCommand() {
	switch k := s.command.Kind.(type) {
	case *logpb.Command_OpenSession:
		s.openSession(k.OpenSession)
	case *logpb.Command_CloseSession:
		s.closeSession(k.CloseSession)
	case *logpb.Command_Stand:
		s.stand(k.Stand)
	case *logpb.Command_Withdraw:
		s.withdraw(k.Withdraw)
	case *logpb.Command_Keeper:
		s.keeper(k.Keeper)
		s.checkHangRemembered(k.Keeper.Session)
	case *logpb.Command_Resign:
		s.resign(k.Resign)
		s.checkFailures(k.Resign)
		s.finishRuns(k.Resign)
	case *logpb.Command_BeginRun:
		s.beginRun(k.BeginRun)
	case *logpb.Command_AnnouncePeriod:
		s.announcePeriod(k.AnnouncePeriod)
	case *logpb.Command_EditJob:
		s.editJob(k.EditJob)
	case *logpb.Command_Transfer:
		s.transfer(k.Transfer)
	case *logpb.Command_CancelTransfer:
		s.cancel(k.CancelTransfer)
	case *logpb.Command_Cordon:
		s.cordon(k.Cordon)
	case *logpb.Command_CordonScopes:
		s.cordonScopes(k.CordonScopes)
	case *logpb.Command_Assign:
		s.assign(k.Assign)
	case *logpb.Command_Elect:
		s.elect(k.Elect)
	case *logpb.Command_Insist:
		s.insist(k.Insist)
	case *logpb.Command_DeclareScopes:
		s.declare(k.DeclareScopes)
	case *logpb.Command_RetireScopes:
		s.retire(k.RetireScopes)
	case *logpb.Command_CollectScopes:
		s.collect()
	case *logpb.Command_WriteLease:
		s.writeLease(k.WriteLease)
	case *logpb.Command_ObserveMembers:
		s.observe(k.ObserveMembers)
	case *logpb.Command_EndFormation:
		s.endFormation(k.EndFormation)
	case *logpb.Command_JumpFence:
		s.jump(k.JumpFence)
	case *logpb.Command_AddNode:
		s.addNode(k.AddNode.Node)
	case *logpb.Command_ReplaceNode:
		s.replaceNode(k.ReplaceNode)
	case *logpb.Command_RemoveNode:
		s.removeNode(k.RemoveNode)
	case *logpb.Command_MoveRegistrar:
		s.moveRegistrar(k.MoveRegistrar)
	case *logpb.Command_Read:
		s.unchanged("only reads")
	}
}

func (s *Step) code() core.Code { return core.Code(s.result.Code) }

// want reports the command unless a condition holds.
func (s *Step) want(holds bool, scope, format string, args ...any) {
	if !holds {
		s.Fail(check.CommandEffectProperty, scope, "the command {%v}, answered %q at revision %d, %s",
			s.command, s.result.Code, s.After.Revision, fmt.Sprintf(format, args...))
	}
}

// sound reports the state after the entry unless a condition holds.
func (s *Step) sound(holds bool, scope, format string, args ...any) {
	if !holds {
		s.Fail(check.SoundStateProperty, scope, "at revision %d, %s; the entry holds %v",
			s.After.Revision, fmt.Sprintf(format, args...), s.Outcome.Commands)
	}
}

// refusal is one reason to refuse a command.
type refusal struct {
	applies bool
	code    core.Code
}

// accepted checks that the command was refused for the first reason that applies, and was accepted if none does.
func (s *Step) accepted(scope string, reasons ...refusal) bool {
	want := lists.First(reasons, func(r refusal) bool { return r.applies }).code
	s.want(s.code() == want, scope, "should have been answered %q", want)
	if s.code() != core.CodeOK {
		s.unchanged("was refused")
	}
	return s.code() == core.CodeOK && want == core.CodeOK
}

// unchanged checks that the command changed nothing, except that it may have removed idle scopes to make room.
func (s *Step) unchanged(why string) {
	for _, r := range s.Outcome.Records {
		s.want(r.Reason == core.ReasonScopeIdle || r.Reason == core.AskShutdown, r.Scope, "%s, but recorded %s", why, core.EventKind(r.Kind))
	}
	s.want(len(s.After.Sessions) == len(s.Before.Sessions), "", "%s, but changed the sessions", why)
	for _, sc := range s.After.Scopes {
		had := s.Before.scope(sc.Spec.Id)
		s.want(same(sc, had) || had.GetLeaving() && had.Ask == nil, sc.Spec.Id, "%s, but changed %s", why, sc.Spec.Id)
	}
}

// any reports whether the entry has such a command.
func (s *Step) any(such func(*logpb.Command) bool) bool {
	return slices.ContainsFunc(s.Outcome.Commands, such)
}

// full reports whether a session that leads so many scopes may lead no more.
func (s *Step) full(led int) bool { return led >= cmp.Or(s.Limits.Leads, core.MaxLeads) }

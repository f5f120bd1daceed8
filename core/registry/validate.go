package registry

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// CompleteCommand fills in what a requester may omit, such as a scope's kind and labels or a
// member's weight of 1. Call it once, before the command is validated and proposed.
func CompleteCommand(c *logpb.Command) error {
	for _, spec := range c.GetDeclareScopes().GetScopes() {
		if err := core.CompleteSpec(spec); err != nil {
			return err
		}
	}
	if o := c.GetOpenSession(); o != nil && o.Weight == 0 {
		o.Weight = 1
	}
	completeNode(c.GetAddNode().GetNode())
	completeNode(c.GetReplaceNode().GetBy())
	if t := c.GetTransfer(); t != nil && t.Reason == "" {
		t.Reason = core.AskTransfer
	}
	return nil
}

// ValidateCommand checks everything about a command that does not depend on the registry's state.
// The error is a [*core.Error] that names the field.
func ValidateCommand(c *logpb.Command) error {
	if c.RequestId == "" {
		return core.Invalid("requestId", "empty; give every request a unique id, so that a retry takes effect only once")
	}
	if err := cmp.Or(
		core.CheckText("requestId", c.RequestId, core.MaxRequestID),
		core.CheckText("correlationId", c.CorrelationId, core.MaxCorrelationID),
		core.CheckText("actor", c.Actor, core.MaxActor),
		core.CheckText("why", c.Why, core.MaxWhy),
		validateQuota(c.Quota),
		validateKind(c),
	); err != nil {
		return err
	}
	if n := proto.Size(c); n > core.MaxCommandBytes {
		return core.OverLimit("command", "%d bytes; at most %d are allowed", n, core.MaxCommandBytes)
	}
	return nil
}

func validateKind(c *logpb.Command) error {
	switch k := c.Kind.(type) {
	case *logpb.Command_OpenSession:
		return ValidateOpen(k.OpenSession)
	case *logpb.Command_CloseSession:
		return cmp.Or(needSession(k.CloseSession.Session), validateFailed(k.CloseSession.Failed))
	case *logpb.Command_Stand:
		return ValidateStand(k.Stand)
	case *logpb.Command_Withdraw:
		return cmp.Or(needSession(k.Withdraw.Session), core.ValidateSelector(k.Withdraw.Selector))
	case *logpb.Command_Resign:
		return cmp.Or(validateResign(k.Resign), validateOutcomes(k.Resign.Finished))
	case *logpb.Command_BeginRun:
		return validateBeginRun(k.BeginRun)
	case *logpb.Command_AnnouncePeriod:
		return validateAnnouncePeriod(k.AnnouncePeriod)
	case *logpb.Command_EditJob:
		return validateEditJob(k.EditJob)
	case *logpb.Command_Transfer:
		return validateTransfer(k.Transfer)
	case *logpb.Command_CancelTransfer:
		return core.ParseScopeID(k.CancelTransfer.Scope)
	case *logpb.Command_DeclareScopes:
		return validateDeclare(k.DeclareScopes)
	case *logpb.Command_RetireScopes:
		return validateRetire(k.RetireScopes)
	case *logpb.Command_Cordon:
		return validateCordon(k.Cordon)
	case *logpb.Command_CordonScopes:
		return validateCordonScopes(k.CordonScopes)
	case *logpb.Command_Assign:
		return validateAssign(k.Assign)
	case *logpb.Command_WriteLease:
		return validateWriteLease(k.WriteLease)
	case *logpb.Command_Read:
		return nil
	case *logpb.Command_AddNode:
		return validateNode("node", k.AddNode.Node)
	case *logpb.Command_RemoveNode:
		return tables.CheckNodeName("name", k.RemoveNode.Name)
	case *logpb.Command_ReplaceNode:
		return validateReplace(k.ReplaceNode)
	case *logpb.Command_MoveRegistrar:
		if k.MoveRegistrar.To == "" {
			return nil
		}
		return tables.CheckNodeName("to", k.MoveRegistrar.To)
	case nil:
		return core.Invalid("kind", "missing")
	}
	return core.Invalid("kind", "%T is proposed by replicas only", c.Kind)
}

func needSession(id uint64) error {
	if id == 0 {
		return core.Invalid("session", "must not be 0")
	}
	return nil
}

// ValidateOpen checks the fields of an OpenSession command, as [ValidateCommand] does.
func ValidateOpen(o *logpb.OpenSession) error {
	if err := core.CheckMemberID("memberId", o.MemberId); err != nil {
		return err
	}
	if o.Weight < 1 || o.Weight > core.MaxWeight {
		return core.Invalid("weight", "%d; want 1 to %d", o.Weight, core.MaxWeight)
	}
	if ttl := time.Duration(o.TtlNs); ttl < core.MinTTL || ttl > core.MaxTTL {
		return core.Invalid("ttl", "%v; want %v to %v", ttl, core.MinTTL, core.MaxTTL)
	}
	if err := cmp.Or(CheckAddress("address", o.Address), core.CheckProcess("process", o.Process)); err != nil {
		return err
	}
	if text, stated := o.Labels[core.LabelCapacity]; stated && core.CapacityOf(o.Labels) == 0 {
		return core.Invalid("labels", "%s is %.32q; want a number from 1 to %d", core.LabelCapacity, text, core.MaxLeads)
	}
	if len(o.Stands) > core.MaxStands {
		return core.OverLimit("stands", "%d selectors; at most %d are allowed", len(o.Stands), core.MaxStands)
	}
	for _, s := range o.Stands {
		if err := validateCandidacy(s); err != nil {
			return err
		}
	}
	if err := validateScopeList("rests", o.Rests); err != nil {
		return err
	}
	if n := tables.SelectorBytes(o.Stands); n > core.MaxStandBytes {
		return core.OverLimit("stands", "the selectors have %d bytes; at most %d are allowed for one session", n, core.MaxStandBytes)
	}
	return core.CheckLabels("labels", o.Labels)
}

// ValidateStand checks the fields of a candidacy, as [ValidateCommand] does.
func ValidateStand(s *logpb.Stand) error {
	return cmp.Or(needSession(s.Session), validateCandidacy(s), validateOnce(s))
}

func validateCandidacy(s *logpb.Stand) error {
	if err := validateLock(s); err != nil {
		return err
	}
	if s.Priority > core.MaxPriority || s.Priority < -core.MaxPriority {
		return core.Invalid("priority", "%d; want %d to %d", s.Priority, -core.MaxPriority, core.MaxPriority)
	}
	return core.ValidateSelector(s.Selector)
}

func validateResign(r *logpb.Resign) error {
	if err := needSession(r.Session); err != nil {
		return err
	}
	if n := len(r.GivenUp); n == 0 && len(r.Rests)+len(r.Ready)+len(r.Opened) == 0 || n > core.MaxResigns {
		return core.Invalid("givenUp", "%d scopes in one command; want 1 to %d", n, core.MaxResigns)
	}
	if err := cmp.Or(validateScopeList("rests", r.Rests), validateScopeList("ready", r.Ready), validateOpened(r.Opened), validateFailed(r.Failed)); err != nil {
		return err
	}
	for _, l := range r.GivenUp {
		if l.Fence == 0 {
			return core.Invalid("fence", "must not be 0; use the fencing token of the leadership to resign")
		}
		if err := core.ParseScopeID(l.Scope); err != nil {
			return err
		}
	}
	return nil
}

func validateScopeList(field string, scopes []string) error {
	if len(scopes) > core.MaxResigns {
		return core.Invalid(field, "%d scopes in one command; at most %d are allowed", len(scopes), core.MaxResigns)
	}
	return checkScopeIDs(scopes)
}

func checkScopeIDs(scopes []string) error {
	for _, id := range scopes {
		if err := core.ParseScopeID(id); err != nil {
			return err
		}
	}
	return nil
}

// validateWithin checks the time that leaders are given to release their scopes.
func validateWithin(ns *int64) error {
	if ns != nil && (*ns < 0 || time.Duration(*ns) > core.MaxTTL) {
		return core.Invalid("within", "%v; want 0 to %v", time.Duration(*ns), core.MaxTTL)
	}
	return nil
}

func validateTransfer(t *logpb.Transfer) error {
	if err := validateWithin(t.WithinNs); err != nil {
		return err
	}
	if err := validateProcess("toMember", t.ToMember, "toProcess", t.ToProcess); err != nil {
		return err
	}
	if t.ToProcess != "" && t.ToSession != 0 {
		return core.Invalid("toProcess", "cannot be combined with a session; name only one")
	}
	if t.Reason != core.AskTransfer && t.Reason != core.AskRebalance {
		return core.Invalid("reason", "%.64q; want %q or %q", t.Reason, core.AskTransfer, core.AskRebalance)
	}
	return core.ParseScopeID(t.Scope)
}

func validateDeclare(d *logpb.DeclareScopes) error {
	if err := checkCount("scopes", len(d.Scopes)); err != nil {
		return err
	}
	named := make(map[string]bool, len(d.Scopes))
	for _, spec := range d.Scopes {
		if named[spec.Id] {
			return core.Invalid("scopes", "%q is declared twice in one command", spec.Id)
		}
		named[spec.Id] = true
		complete := proto.Clone(spec).(*logpb.ScopeSpec)
		if err := core.CompleteSpec(complete); err != nil {
			return err
		}
		if complete.Kind != spec.Kind {
			return core.Invalid("kind", "scope %q has no kind; complete the command before it is proposed", spec.Id)
		}
	}
	return nil
}

func validateRetire(r *logpb.RetireScopes) error {
	return cmp.Or(validateWithin(r.WithinNs), checkCount("scopes", len(r.Scopes)), checkScopeIDs(r.Scopes))
}

func checkCount(field string, n int) error {
	if n == 0 {
		return core.Invalid(field, "empty; name at least one")
	}
	if n > core.MaxScopesPerCmd {
		return core.Invalid(field, "%d in one command; at most %d are allowed", n, core.MaxScopesPerCmd)
	}
	return nil
}

// validateLock checks a candidacy that requests its scope as a lock. The scope stays marked as a lock after its holder has
// died, so that monitoring can distinguish it from a service that is down.
func validateLock(s *logpb.Stand) error {
	if s.GetLock() && s.Selector.GetId() == "" {
		return core.Invalid("asLock", "a lock is one scope; give the selector an id")
	}
	return nil
}

func validateOnce(s *logpb.Stand) error {
	switch {
	case s.Once && (s.Selector.GetId() == "" || s.Number != 0):
		return core.Invalid("once", "needs a selector with an id, and no number")
	case s.Run == nil:
		return nil
	case !s.Once || s.Run.Scope != s.Selector.GetId():
		return core.Invalid("run", "needs once, and the scope of the selector")
	}
	return validateBeginRun(s.Run)
}

func validateQuota(q *logpb.Quota) error {
	if q == nil {
		return nil
	}
	return core.CheckMemberID("quota.memberId", q.MemberId)
}

func validateFailed(fences []uint64) error {
	if len(fences) > core.MaxResigns {
		return core.Invalid("failed", "has %d entries, at most %d are allowed", len(fences), core.MaxResigns)
	}
	if slices.Contains(fences, 0) {
		return core.Invalid("failed", "must not contain 0; list the fencing tokens under which the work has failed")
	}
	return nil
}

func validateOpened(opened []*logpb.Leadership) error {
	scopes := make([]string, len(opened))
	for i, l := range opened {
		scopes[i] = l.GetScope()
	}
	return validateScopeList("opened", scopes)
}

// validateProcess checks a member id and the name of one of its processes. Both may be empty.
func validateProcess(memberField, member, processField, process string) error {
	switch {
	case member != "":
		return cmp.Or(core.CheckMemberID(memberField, member), core.CheckProcess(processField, process))
	case process != "":
		return core.Invalid(memberField, "empty, but the name of a process counts only within its member; name the member too")
	}
	return nil
}

func validateCordon(c *logpb.Cordon) error {
	switch {
	case c.Drain && !c.Cordoned:
		return core.Invalid("drain", "a drain needs a cordon; set cordoned too")
	case c.WithinNs != nil && !c.Drain:
		return core.Invalid("within", "applies only to a drain; set drain too")
	case c.Label == "":
		return cmp.Or(validateWithin(c.WithinNs), core.CheckMemberID("memberId", c.MemberId), core.CheckProcess("process", c.Process))
	case c.MemberId != "" || c.Process != "":
		return core.Invalid("label", "cannot be combined with a member or a process; name only one")
	}
	return cmp.Or(validateWithin(c.WithinNs), core.CheckLabel("label", c.Label))
}

func validateCordonScopes(c *logpb.CordonScopes) error {
	if c.WithinNs != nil && !c.Cordoned {
		return core.Invalid("within", "applies only to a cordon; set cordoned too")
	}
	for _, id := range c.Scopes {
		if tables.IsLeaseID(id) {
			return core.Invalid("scopes", "scope %q is a Kubernetes Lease, which cannot be cordoned; cordon its member instead", id)
		}
	}
	return cmp.Or(validateWithin(c.WithinNs), checkCount("scopes", len(c.Scopes)), checkScopeIDs(c.Scopes))
}

func validateAssign(c *logpb.Assign) error {
	if n := len(c.Assignments); n == 0 || n > core.MaxAssignments {
		return core.Invalid("assignments", "%d in one command; want 1 to %d", n, core.MaxAssignments)
	}
	named := make(map[string]bool, len(c.Assignments))
	for _, a := range c.Assignments {
		if err := validateAssignment(a); err != nil {
			return err
		}
		if a.MemberId != "" && c.Coordinator == nil {
			return core.Invalid("coordinator", "missing; name the scope that you lead, and its fencing token")
		}
		if named[a.Scope] {
			return core.Invalid("assignments", "scope %q is named twice in one command", a.Scope)
		}
		named[a.Scope] = true
	}
	return cmp.Or(validateCoordinator(c.Coordinator), validateWithin(c.WithinNs))
}

func validateAssignment(a *logpb.Assignment) error {
	if tables.IsLeaseID(a.GetScope()) {
		return core.Invalid("assignments", "scope %q is a Kubernetes Lease, which cannot be assigned; transfer it instead", a.Scope)
	}
	return cmp.Or(core.ParseScopeID(a.GetScope()), validateProcess("memberId", a.GetMemberId(), "process", a.GetProcess()))
}

func validateCoordinator(c *logpb.Coordinator) error {
	switch {
	case c == nil:
		return nil
	case c.Fence == 0:
		return core.Invalid("fence", "must not be 0; use the fencing token under which you lead your scope")
	}
	return cmp.Or(core.ParseScopeID(c.Scope), validateProcess("coordinator.memberId", c.MemberId, "", ""))
}

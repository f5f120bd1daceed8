package registry

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// decodeEntry decodes the payload of a log entry. A command that this build does not fully
// understand is an error: skipping it would make replicas diverge.
func decodeEntry(payload []byte, maxVersion uint32) (*logpb.Entry, error) {
	e := &logpb.Entry{}
	if err := proto.Unmarshal(payload, e); err != nil {
		return nil, fmt.Errorf("the entry does not decode: %w", err)
	}
	if len(e.ProtoReflect().GetUnknown()) > 0 {
		return nil, fmt.Errorf("the entry has fields that this build does not know; run a newer build")
	}
	if e.MaxShards != nil && maxVersion < uint32(pacedShards) {
		return nil, fmt.Errorf("the entry needs protocol version %d; this build understands %d", pacedShards, maxVersion)
	}
	for i, c := range e.Commands {
		if c.Kind == nil || hasUnknown(c.ProtoReflect()) {
			return nil, fmt.Errorf("command %d of the entry is of a kind, or has a field or value, that this build does not know; run a newer build", i)
		}
		if v := CommandVersion(c); v > maxVersion {
			return nil, fmt.Errorf("command %d of the entry needs protocol version %d; this build understands %d", i, v, maxVersion)
		}
	}
	return e, nil
}

// hasUnknown reports whether a message, or any message within it, has a field or an enum value
// that this build's schema does not define. It reads only the fields that can hold one, because reading by reflection is slow.
func hasUnknown(m protoreflect.Message) bool {
	found, fields := len(m.GetUnknown()) > 0, m.Descriptor().Fields()
	for i := 0; i < fields.Len() && !found; i++ {
		f := fields.Get(i)
		if oneof := f.ContainingOneof(); oneof != nil { // its fields are consecutive
			f, i = m.WhichOneof(oneof), i+oneof.Fields().Len()-1
		}
		found = f != nil && mayHoldUnknown(f) && m.Has(f) && unknownWithin(f, m.Get(f))
	}
	return found
}

func mayHoldUnknown(f protoreflect.FieldDescriptor) bool {
	if f.IsMap() {
		return f.MapValue().Message() != nil
	}
	return f.Message() != nil || f.Enum() != nil
}

func unknownWithin(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
	switch {
	case f.Enum() != nil && !f.IsList():
		return f.Enum().Values().ByNumber(v.Enum()) == nil
	case f.IsMap():
		found := false
		v.Map().Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool {
			found = found || hasUnknown(v.Message())
			return !found
		})
		return found
	case f.Message() == nil:
		return false
	case !f.IsList():
		return hasUnknown(v.Message())
	}
	for i := range v.List().Len() {
		if hasUnknown(v.List().Get(i).Message()) {
			return true
		}
	}
	return false
}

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
// The error is an *Error that names the field.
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
		return checkNodeName("name", k.RemoveNode.Name)
	case *logpb.Command_ReplaceNode:
		return validateReplace(k.ReplaceNode)
	case *logpb.Command_MoveRegistrar:
		if k.MoveRegistrar.To == "" {
			return nil
		}
		return checkNodeName("to", k.MoveRegistrar.To)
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
		if err := validateWish(s); err != nil {
			return err
		}
	}
	if err := validateRests("rests", o.Rests); err != nil {
		return err
	}
	if n := standBytes(o.Stands); n > core.MaxStandBytes {
		return core.OverLimit("stands", "the selectors have %d bytes; at most %d are allowed for one session", n, core.MaxStandBytes)
	}
	return core.CheckLabels("labels", o.Labels)
}

func ValidateStand(s *logpb.Stand) error {
	return cmp.Or(needSession(s.Session), validateWish(s), validateOnce(s))
}

func validateWish(s *logpb.Stand) error {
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
	if err := cmp.Or(validateRests("rests", r.Rests), validateRests("ready", r.Ready), validateOpened(r.Opened), validateFailed(r.Failed)); err != nil {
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

func validateRests(field string, scopes []string) error {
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

// validateWithin checks how long leaders may take to let go.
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

package apply

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// This file holds the checks that stop a replica: for an entry that this build does not understand, and for a state that
// has become inconsistent.

// decodeEntry decodes the payload of a log entry. A command that this build does not fully
// understand is an error: skipping it would make replicas diverge.
func (g *Machine) decodeEntry(payload []byte) (*logpb.Entry, error) {
	e := &logpb.Entry{}
	if err := proto.Unmarshal(payload, e); err != nil {
		return nil, fmt.Errorf("the entry does not decode: %w", err)
	}
	if len(e.ProtoReflect().GetUnknown()) > 0 {
		return nil, fmt.Errorf("the entry has fields that this build does not know; run a newer build")
	}
	if e.MaxShards != nil && g.MaxVersion < uint32(rule.PacedShards) {
		return nil, fmt.Errorf("the entry needs protocol version %d; this build understands %d", rule.PacedShards, g.MaxVersion)
	}
	for i, c := range e.Commands {
		if c.Kind == nil || hasUnknown(c.ProtoReflect()) {
			return nil, fmt.Errorf("command %d of the entry is of a kind, or has a field or value, that this build does not know; run a newer build", i)
		}
		if v := rule.CommandVersion(c); v > g.MaxVersion {
			return nil, fmt.Errorf("command %d of the entry needs protocol version %d; this build understands %d", i, v, g.MaxVersion)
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

// checkConsistency verifies that what an entry changed is consistent, in production too: a bug or a memory
// error must stop the replica before anybody acts on the result. It costs a few lookups per
// change.
func (g *Machine) checkConsistency(out *Outcome) error {
	if n := g.LedScopes + len(g.Vacant.ByID); n != len(g.Scopes) {
		return g.inconsistency("%d scopes are led or vacant, but there are %d", n, len(g.Scopes))
	}
	for _, r := range out.Records {
		if err := g.checkScope(r); r.Scope != "" && err != nil {
			return err
		}
	}
	for _, id := range out.Sessions {
		if err := g.checkSession(id); err != nil {
			return err
		}
	}
	return nil
}

func (g *Machine) inconsistency(format string, args ...any) error {
	return fmt.Errorf("the registry's state is inconsistent after revision %d: %s; replace this node, and report it with its log", g.State.Revision, fmt.Sprintf(format, args...))
}

// checkScope checks the scope of a record.
func (g *Machine) checkScope(r *core.Record) error {
	sc := g.Scopes[r.Scope]
	if r.Fence >= g.State.NextFence && core.EventKind(r.Kind) != core.EventSplitBrain { // a split-brain record holds a claimed fence, which may be any number
		return g.inconsistency("scope %q has fence %d, but the next one to be given is %d", r.Scope, r.Fence, g.State.NextFence)
	}
	if waits := g.Vacant.ByID[r.Scope]; sc == nil || sc.LeaderSession == nil {
		if waits != sc {
			return g.inconsistency("scope %q has no leader or is not declared, but the index of vacancies disagrees", r.Scope)
		}
		return nil
	}
	switch s := sc.LeaderSession; {
	case g.Sessions[s.ID()] != s && g.EndedSessions[s.ID()] != s || sc.Leader != s.Id:
		return g.inconsistency("scope %q is led by session %d, which is not live", r.Scope, sc.Leader)
	case s.Leads[r.Scope] != sc:
		return g.inconsistency("scope %q is led by session %d, which does not list it", r.Scope, s.Id)
	}
	return nil
}

// checkSession checks a session that was opened, changed or ended.
func (g *Machine) checkSession(id core.SessionID) error {
	s := g.Sessions[id]
	switch {
	case uint64(id) >= g.State.NextSession:
		return g.inconsistency("session %d exists, but the next one to be opened is %d", id, g.State.NextSession)
	case s == nil:
		return nil
	case !slices.Contains(g.SessionsByMember[s.MemberId], id):
		return g.inconsistency("member %q does not list its session %d", s.MemberId, id)
	case s.TtlNs < g.ShortestTTLNs || s.TtlNs > g.State.LongestTtlNs:
		return g.inconsistency("session %d has a TTL of %v, outside the known range of %v to %v", id, time.Duration(s.TtlNs), g.ShortestTTL(), g.LongestTTL())
	case s.Barred != g.SessionBarred(s):
		return g.inconsistency("session %d may be elected although member %q may not, or the other way round", id, s.MemberId)
	}
	return nil
}

package apply

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// ReadSnapshot restores a Machine from an encoded snapshot.
func ReadSnapshot(data []byte, maxVersion uint32) (*Machine, error) {
	s, encoded, err := tables.DecodeSnapshot(data)
	if err != nil {
		return nil, err
	}
	own := schema{message: s.ProtoReflect().Descriptor()}
	return restoreState(s, maxVersion, own.knows(encoded))
}

// Restore returns a Machine with the given state and takes ownership of it. It fails if a newer
// build wrote the state or if the state is inconsistent.
func Restore(s *logpb.State, maxVersion uint32) (*Machine, error) {
	return restoreState(s, maxVersion, false)
}

// restoreState builds a Machine from a state. It searches the state for unknown fields unless known is set.
func restoreState(s *logpb.State, maxVersion uint32, known bool) (*Machine, error) {
	if s.Format != tables.StateFormat {
		return nil, fmt.Errorf("snapshot format %d; this build reads format %d", s.Format, tables.StateFormat)
	}
	if !known && hasUnknown(s.ProtoReflect()) {
		return nil, fmt.Errorf("the snapshot at revision %d has fields or values that this build does not know: a newer build wrote it", s.Revision)
	}
	if s.NextFence == 0 || s.NextSession == 0 || s.NextAuditSeq == 0 {
		return nil, fmt.Errorf("the snapshot at revision %d does not say which fence, session and audit record come next", s.Revision)
	}
	sessions, ended, scopes := s.Sessions, s.EndedSessions, s.Scopes
	s.EndedSessions = nil
	s.Sessions, s.Scopes = make([]*logpb.Session, 0, len(sessions)), make([]*logpb.Scope, 0, len(scopes))
	tables.RestoreLabels(s.History, scopes)
	g := newMachine(s, maxVersion)
	if s.RulesVersion > g.MaxVersion {
		return nil, fmt.Errorf("the snapshot at revision %d needs protocol version %d, but this build understands only %d; run a newer build", s.Revision, s.RulesVersion, g.MaxVersion)
	}
	if err := g.History.Verify(); err != nil {
		return nil, err
	}
	if err := g.Jobs.Restore(); err != nil {
		return nil, err
	}
	for _, name := range core.SortedKeys(s.RemovedNodes) {
		g.RemovedNodeIDs[core.NodeID(s.RemovedNodes[name])] = true
	}
	for _, r := range s.Replies {
		if r.Result == nil {
			return nil, fmt.Errorf("the snapshot at revision %d holds request %q without a reply", s.Revision, r.RequestId)
		}
	}
	for i, p := range sessions {
		if i > 0 && p.Id <= sessions[i-1].Id {
			return nil, fmt.Errorf("the snapshot holds session %d after session %d", p.Id, sessions[i-1].Id)
		}
		if p.Id >= s.NextSession {
			return nil, fmt.Errorf("the snapshot holds session %d, but the next one to be opened is %d", p.Id, s.NextSession)
		}
		if p.Ended != nil {
			return nil, fmt.Errorf("the snapshot lists session %d as live, but it has ended", p.Id)
		}
		x := tables.NewSession(p)
		x.Barred = true // until updateBarred, below
		g.addSession(x)
	}
	for _, m := range core.SortedKeys(g.SessionsByMember) {
		g.updateBarred(m)
	}
	if err := g.restoreEnded(ended); err != nil {
		return nil, err
	}
	for _, p := range scopes {
		if err := g.restoreScope(p); err != nil {
			return nil, err
		}
	}
	for _, id := range core.SortedKeys(g.Sessions) {
		g.Sessions[id].RestoreViewChanges()
	}
	return g, nil
}

func (g *Machine) restoreEnded(ended []*logpb.Session) error {
	for _, p := range ended {
		s := tables.NewSession(p)
		if p.Ended == nil || p.Id >= g.State.NextSession || g.Sessions[s.ID()] != nil || g.EndedSessions[s.ID()] != nil {
			return fmt.Errorf("the snapshot lists session %d as ended, but it is live, is listed twice or was never opened", p.Id)
		}
		g.AddEnded(s)
	}
	return nil
}

func (g *Machine) restoreScope(p *logpb.Scope) error {
	if p.Spec == nil {
		return fmt.Errorf("the snapshot holds a scope without its specification")
	}
	if g.Scopes[p.Spec.Id] != nil {
		return fmt.Errorf("the snapshot holds scope %q twice", p.Spec.Id)
	}
	if p.Fence >= g.State.NextFence {
		return fmt.Errorf("the snapshot holds scope %q with fence %d, but the next one to be given is %d", p.Spec.Id, p.Fence, g.State.NextFence)
	}
	if slices.ContainsFunc(p.Rests, func(id uint64) bool { return id >= g.State.NextSession }) {
		return fmt.Errorf("in the snapshot a session that was never opened rests from scope %q", p.Spec.Id)
	}
	sc := &scope{Scope: p, Traits: tables.TraitsOf(p.Spec)}
	g.AddScope(sc)
	g.CountScopeBytes(sc, 1)
	g.CountBackOffs(sc, 1)
	if p.Leader == 0 {
		g.Vacant.Add(sc)
		g.TrackUnmet(sc)
		return nil
	}
	sc.LeaderSession = cmp.Or(g.Sessions[core.SessionID(p.Leader)], g.EndedSessions[core.SessionID(p.Leader)])
	if sc.LeaderSession == nil {
		return fmt.Errorf("the snapshot names session %d as leader of %q, but does not hold that session", p.Leader, p.Spec.Id)
	}
	if id := core.SessionID(p.Ask.GetPreparing()); id != 0 && (g.Sessions[id] == nil || id == sc.LeaderSession.ID()) {
		return fmt.Errorf("the snapshot has session %d prepare for %q, but does not hold that session or has it lead the scope", id, p.Spec.Id)
	}
	if sc.Orphaned() && (p.Ask != nil || p.Opening || p.Leaving) {
		return fmt.Errorf("the snapshot has the ended session %d open or hand over %q", p.Leader, p.Spec.Id)
	}
	g.LedScopes++
	sc.LeaderSession.Leads[p.Spec.Id] = sc
	sc.CountShard(1)
	g.CountShare(sc, 1)
	if p.Leaving {
		g.Leaving[p.Spec.Id] = sc
	}
	g.IndexHandover(sc)
	g.TrackUnmet(sc)
	g.CountSpread(sc, 1)
	return nil
}

// schema describes the encoding of a message. It checks a snapshot's bytes many times faster than hasUnknown checks the decoded
// state, and every process in direct mode reads a snapshot when it starts.
type schema struct {
	message protoreflect.MessageDescriptor
	fields  []*schemaField // by number; filled on first use
}

type schemaField struct {
	wireType protowire.Type
	packed   bool // a list of numbers, which may also come as bytes
	enum     protoreflect.EnumValueDescriptors
	inner    *schema
}

// knows reports whether data, which must decode, has only known fields and enum values. If unsure, it returns false.
func (s *schema) knows(data []byte) bool {
	for len(data) > 0 {
		number, wireType, n := protowire.ConsumeTag(data)
		f := s.field(number)
		if n < 0 || f == nil {
			return false
		}
		known := false
		switch data = data[n:]; wireType {
		case protowire.VarintType:
			var v uint64
			v, n = protowire.ConsumeVarint(data)
			known = f.wireType == wireType && (f.enum == nil || f.enum.ByNumber(protoreflect.EnumNumber(v)) != nil)
		case protowire.BytesType:
			var v []byte
			v, n = protowire.ConsumeBytes(data)
			known = f.packed || f.wireType == wireType && (f.inner == nil || f.inner.knows(v))
		}
		if n < 0 || !known {
			return false
		}
		data = data[n:]
	}
	return true
}

// field returns nil if the number is unknown, or has a kind that the state does not use.
func (s *schema) field(number protowire.Number) *schemaField {
	if int(number) < len(s.fields) && s.fields[number] != nil {
		return s.fields[number]
	}
	d := s.message.Fields().ByNumber(number)
	if d == nil {
		return nil
	}
	f := &schemaField{wireType: protowire.BytesType}
	switch d.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind:
	case protoreflect.MessageKind:
		f.inner = &schema{message: d.Message()}
	case protoreflect.EnumKind:
		f.wireType, f.enum = protowire.VarintType, d.Enum().Values()
	case protoreflect.BoolKind, protoreflect.Int32Kind, protoreflect.Int64Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind,
		protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		f.wireType, f.packed = protowire.VarintType, d.IsList()
	default:
		return nil
	}
	for len(s.fields) <= int(number) {
		s.fields = append(s.fields, nil)
	}
	s.fields[number] = f
	return f
}

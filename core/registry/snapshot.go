package registry

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// stateFormat must be raised when older builds can no longer read a state.
const stateFormat = 1

// Snapshot returns the whole state. Later entries do not change it, so it can be encoded while
// they are applied. With 100,000 scopes it takes less than a millisecond: it copies lists, not what
// they hold. A list that the registry modifies in place must be copied here.
func (g *Registry) Snapshot() *logpb.State {
	s := shallowClone(g.state)
	s.Sessions, s.Scopes = slices.Clone(s.Sessions), slices.Clone(s.Scopes)
	s.Jobs, s.EndedSessions = slices.Clone(s.Jobs), slices.Clone(s.EndedSessions)
	s.Replies, s.History = slices.Clone(s.Replies), slices.Clone(s.History)
	return s
}

// shallowClone copies a message with its maps, and the messages in these. Lists, messages and other
// fields are shared, because the registry replaces them and never modifies them.
func shallowClone[M proto.Message](m M) M {
	to := m.ProtoReflect().New()
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if !f.IsMap() {
			to.Set(f, v)
			return true
		}
		entries := to.Mutable(f).Map()
		v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
			if f.MapValue().Message() != nil {
				v = protoreflect.ValueOfMessage(shallowClone(v.Message().Interface()).ProtoReflect())
			}
			entries.Set(k, v)
			return true
		})
		return true
	})
	return to.Interface().(M)
}

// makeMaps allocates the maps of a decoded message, since empty maps are not encoded.
func makeMaps(m proto.Message) {
	fields := m.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).IsMap() {
			m.ProtoReflect().Mutable(fields.Get(i))
		}
	}
}

// Hash returns a hash of the whole state. Registries that applied the same entries have the same
// hash.
func (g *Registry) Hash() [32]byte {
	s := g.Snapshot()
	s.History = nil // covered by the hash of its newest record
	return sha256.Sum256(encodeState(s))
}

// encodeState encodes equal states to equal bytes.
func encodeState(s *logpb.State) []byte {
	sortScopes(s.Scopes)
	slices.SortFunc(s.Jobs, newestFirst)
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(s)
	if err != nil {
		panic(err) // only for text that is not UTF-8, and all text was validated
	}
	return data
}

func sortScopes(all []*logpb.Scope) {
	slices.SortFunc(all, func(a, b *logpb.Scope) int { return strings.Compare(a.Spec.Id, b.Spec.Id) })
}

// EncodeSnapshot encodes a state for storage. It omits the labels of records that restoreLabels
// can recover: otherwise a few scopes with many labels could fill the snapshot with their history.
func EncodeSnapshot(s *logpb.State) ([]byte, error) {
	for i, r := range s.History {
		if len(r.Labels) > 0 && !carriesLabels(r) {
			s.History[i] = withoutLabels(r)
		}
	}
	state := encodeState(s)
	hash := sha256.Sum256(state)
	return proto.Marshal(&logpb.Snapshot{State: state, Hash: hash[:]})
}

// DecodeSnapshot is the inverse of EncodeSnapshot, except for the omitted labels.
func DecodeSnapshot(data []byte) (*logpb.State, error) {
	s, _, err := decodeSnapshot(data)
	return s, err
}

// decodeSnapshot also returns the encoding of the state.
func decodeSnapshot(data []byte) (*logpb.State, []byte, error) {
	snapshot, s := &logpb.Snapshot{}, &logpb.State{}
	// The state comes first, and Unmarshal would copy its megabytes.
	stateField := snapshot.ProtoReflect().Descriptor().Fields().ByName("state").Number()
	if rest, ok := bytes.CutPrefix(data, protowire.AppendTag(nil, stateField, protowire.BytesType)); ok {
		if state, n := protowire.ConsumeBytes(rest); n > 0 {
			snapshot.State, data = state, rest[n:]
		}
	}
	if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(data, snapshot); err != nil {
		return nil, nil, fmt.Errorf("the snapshot does not decode: %w", err)
	}
	if hash := sha256.Sum256(snapshot.State); !bytes.Equal(hash[:], snapshot.Hash) {
		return nil, nil, errors.New("the snapshot is damaged: its hash does not match")
	}
	if err := proto.Unmarshal(snapshot.State, s); err != nil {
		return nil, nil, fmt.Errorf("the state in the snapshot does not decode: %w", err)
	}
	return s, snapshot.State, nil
}

// ReadSnapshot restores a registry from an encoded snapshot.
func ReadSnapshot(data []byte, maxVersion uint32) (*Registry, error) {
	s, encoded, err := decodeSnapshot(data)
	if err != nil {
		return nil, err
	}
	own := schema{message: s.ProtoReflect().Descriptor()}
	return restoreState(s, maxVersion, own.knows(encoded))
}

// Restore returns a registry with the given state and takes ownership of it. It fails if a newer
// build wrote the state or if the state is inconsistent.
func Restore(s *logpb.State, maxVersion uint32) (*Registry, error) {
	return restoreState(s, maxVersion, false)
}

// restoreState searches the state for unknown fields unless they are all known already.
func restoreState(s *logpb.State, maxVersion uint32, known bool) (*Registry, error) {
	if s.Format != stateFormat {
		return nil, fmt.Errorf("snapshot format %d; this build reads format %d", s.Format, stateFormat)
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
	restoreLabels(s.History, scopes)
	g := newRegistry(s, maxVersion)
	if s.RulesVersion > g.maxVersion {
		return nil, fmt.Errorf("the snapshot at revision %d needs protocol version %d, but this build understands only %d; run a newer build", s.Revision, s.RulesVersion, g.maxVersion)
	}
	if err := g.history.check(); err != nil {
		return nil, err
	}
	if err := g.jobs.restore(); err != nil {
		return nil, err
	}
	for _, name := range core.SortedKeys(s.RemovedNodes) {
		g.removedIDs[core.NodeID(s.RemovedNodes[name])] = true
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
		x := newSession(p)
		x.barred = true // until updateBarred, below
		g.addSession(x)
	}
	for _, m := range core.SortedKeys(g.members) {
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
	for _, id := range core.SortedKeys(g.sessions) {
		g.sessions[id].restoreChanges()
	}
	return g, nil
}

func (g *Registry) restoreScope(p *logpb.Scope) error {
	if p.Spec == nil {
		return fmt.Errorf("the snapshot holds a scope without its specification")
	}
	if g.scopes[p.Spec.Id] != nil {
		return fmt.Errorf("the snapshot holds scope %q twice", p.Spec.Id)
	}
	if p.Fence >= g.state.NextFence {
		return fmt.Errorf("the snapshot holds scope %q with fence %d, but the next one to be given is %d", p.Spec.Id, p.Fence, g.state.NextFence)
	}
	if slices.ContainsFunc(p.Rests, func(id uint64) bool { return id >= g.state.NextSession }) {
		return fmt.Errorf("in the snapshot a session that was never opened rests from scope %q", p.Spec.Id)
	}
	sc := &scope{Scope: p, traits: traitsOf(p.Spec)}
	g.addScope(sc)
	g.account(sc, 1)
	g.countRests(sc, 1)
	if p.Leader == 0 {
		g.vacant.add(sc)
		g.trackUnmet(sc)
		return nil
	}
	sc.leader = cmp.Or(g.sessions[core.SessionID(p.Leader)], g.ended[core.SessionID(p.Leader)])
	if sc.leader == nil {
		return fmt.Errorf("the snapshot names session %d as leader of %q, but does not hold that session", p.Leader, p.Spec.Id)
	}
	if id := core.SessionID(p.Ask.GetPreparing()); id != 0 && (g.sessions[id] == nil || id == sc.leader.id()) {
		return fmt.Errorf("the snapshot has session %d prepare for %q, but does not hold that session or has it lead the scope", id, p.Spec.Id)
	}
	if sc.orphaned() && (p.Ask != nil || p.Opening || p.Leaving) {
		return fmt.Errorf("the snapshot has the ended session %d open or hand over %q", p.Leader, p.Spec.Id)
	}
	g.led++
	sc.leader.leads[p.Spec.Id] = sc
	sc.countShard(1)
	g.countShare(sc, 1)
	if p.Leaving {
		g.leaving[p.Spec.Id] = sc
	}
	g.trackAsk(sc)
	g.trackUnmet(sc)
	g.countSpread(sc, 1)
	return nil
}

// carriesLabels reports whether a record keeps its labels in a snapshot. For other records they
// can be recovered, since a scope's labels do not change between its declaration and its
// retirement.
func carriesLabels(r *core.Record) bool {
	switch core.EventKind(r.Kind) {
	case core.EventScopeRetired, core.EventSplitBrain, core.EventJobChanged, core.EventScopeCordoned, core.EventScopeUncordoned:
		return true // its scope may not be declared
	default:
		return false
	}
}

// withoutLabels names every field, because copying by reflection took half the time of encoding a snapshot.
func withoutLabels(r *core.Record) *core.Record {
	return &core.Record{
		Seq: r.Seq, Revision: r.Revision, Ordinal: r.Ordinal, Kind: r.Kind, Scope: r.Scope, ScopeKind: r.ScopeKind, MemberId: r.MemberId,
		Session: r.Session, Term: r.Term, Fence: r.Fence, Reason: r.Reason, CorrelationId: r.CorrelationId, Actor: r.Actor,
		WallNs: r.WallNs, IssuedWallNs: r.IssuedWallNs, PrevHash: r.PrevHash, Hash: r.Hash, Why: r.Why, Subject: r.Subject,
		SilentNs: r.SilentNs, LeaseNs: r.LeaseNs, Address: r.Address, WantedNs: r.WantedNs,
	}
}

// restoreLabels restores the labels that EncodeSnapshot omitted, from the scope's next retirement
// record or else from its current specification.
func restoreLabels(history []*core.Record, scopes []*logpb.Scope) {
	labels := make(map[string]map[string]string, len(scopes))
	for _, sc := range scopes {
		labels[sc.Spec.GetId()] = sc.Spec.GetLabels()
	}
	for _, r := range slices.Backward(history) {
		switch {
		case core.EventKind(r.Kind) == core.EventScopeRetired:
			labels[r.Scope] = r.Labels
		case len(r.Labels) == 0 && !carriesLabels(r) && len(labels[r.Scope]) > 0:
			r.Labels = labels[r.Scope]
		}
	}
}

package tables

import (
	"bytes"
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

// StateFormat must be raised when older builds can no longer read a state.
const StateFormat = 1

// Snapshot returns the whole state. Later entries do not change it, so it can be encoded while
// they are applied. With 100,000 scopes it takes less than a millisecond: it copies lists, not what
// they hold. A list that the registry modifies in place must be copied here.
func (g *Tables) Snapshot() *logpb.State {
	s := ShallowClone(g.State)
	s.Sessions, s.Scopes = slices.Clone(s.Sessions), slices.Clone(s.Scopes)
	s.Jobs, s.EndedSessions = slices.Clone(s.Jobs), slices.Clone(s.EndedSessions)
	s.Replies, s.History = slices.Clone(s.Replies), slices.Clone(s.History)
	return s
}

// ShallowClone copies a message with its maps, and the messages in these. Lists, messages and other
// fields are shared, because the registry replaces them and never modifies them.
func ShallowClone[M proto.Message](m M) M {
	to := m.ProtoReflect().New()
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if !f.IsMap() {
			to.Set(f, v)
			return true
		}
		entries := to.Mutable(f).Map()
		v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
			if f.MapValue().Message() != nil {
				v = protoreflect.ValueOfMessage(ShallowClone(v.Message().Interface()).ProtoReflect())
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
func (g *Tables) Hash() [32]byte {
	s := g.Snapshot()
	s.History = nil // covered by the hash of its newest record
	return sha256.Sum256(EncodeState(s))
}

// EncodeState encodes equal states to equal bytes.
func EncodeState(s *logpb.State) []byte {
	SortScopes(s.Scopes)
	slices.SortFunc(s.Jobs, NewestFirst)
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(s)
	if err != nil {
		panic(err) // only for text that is not UTF-8, and all text was validated
	}
	return data
}

func SortScopes(all []*logpb.Scope) {
	slices.SortFunc(all, func(a, b *logpb.Scope) int { return strings.Compare(a.Spec.Id, b.Spec.Id) })
}

// EncodeSnapshot encodes a state for storage. It omits the labels of records that [RestoreLabels]
// can recover: otherwise a few scopes with many labels could fill the snapshot with their history.
func EncodeSnapshot(s *logpb.State) ([]byte, error) {
	for i, r := range s.History {
		if len(r.Labels) > 0 && !carriesLabels(r) {
			s.History[i] = withoutLabels(r)
		}
	}
	state := EncodeState(s)
	hash := sha256.Sum256(state)
	return proto.Marshal(&logpb.Snapshot{State: state, Hash: hash[:]})
}

// DecodeSnapshot checks a snapshot's hash, and returns its state both decoded and encoded.
func DecodeSnapshot(data []byte) (*logpb.State, []byte, error) {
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

// RestoreLabels restores the labels that [EncodeSnapshot] omitted, from the scope's next retirement
// record or else from its current specification.
func RestoreLabels(history []*core.Record, scopes []*logpb.Scope) {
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

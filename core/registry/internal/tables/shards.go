package tables

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// A set is the shards of one namespace. Each set is balanced by itself, because the shards of different sets are different
// work. Other scopes are balanced by everything that their candidates lead.

// SetOf returns the set of a shard. It is empty for other scopes.
func SetOf(sc *Scope) string {
	if !sc.IsShard() {
		return ""
	}
	return sc.Spec.Labels[core.LabelNamespace]
}

// BalancedSet returns the set within which a scope is balanced. It is empty if there is none.
func (g *Tables) BalancedSet(sc *Scope) string {
	if sc.Set == "" || !g.Follows(rule.LoadBySet) || !g.IsPooled(sc) {
		return ""
	}
	return sc.Set
}

// SetCount counts the shards of one set.
type SetCount struct{ Shards, Failed int }

// CountInSet adds a scope to the counts of its set (sign 1), or subtracts it (sign -1).
func (g *Tables) CountInSet(sc *Scope, sign int) {
	if !sc.IsShard() {
		return
	}
	n := g.Sets[sc.Set]
	if n.Shards += sign; sc.OpenFailed {
		n.Failed += sign
	}
	if g.Sets[sc.Set] = n; n.Shards == 0 {
		delete(g.Sets, sc.Set)
	}
}

// share counts a session's shards of one set. Led includes Opening.
type share struct {
	set                    string
	Led, Opening, Incoming int
	OpeningSince           []int64 // when the opening shards were elected, sorted
}

func (s *share) Open() int { return s.Led - s.Opening }

// Pending counts the shards that the session is opening or is about to receive.
func (s *share) Pending() int { return s.Opening + s.Incoming }

// findShare searches the session's shares. After an outage, each election reads those of all workers, and a map is too slow for that.
func (s *Session) findShare(set string) (at int, found bool) {
	if len(s.shares) == 1 && s.shares[0].set == set {
		return 0, true
	}
	return slices.BinarySearchFunc(s.shares, set, func(x *share, set string) int { return cmp.Compare(x.set, set) })
}

// ShareOf returns a session's counts for the set of sc. The caller must not modify them.
func (g *Tables) ShareOf(s *Session, sc *Scope) *share {
	if at, found := s.findShare(sc.Set); found {
		return s.shares[at]
	}
	return &g.emptyShare
}

func (s *Session) editShare(set string, edit func(*share)) {
	at, found := s.findShare(set)
	if !found {
		s.shares = slices.Insert(s.shares, at, &share{set: set})
	}
	if edit(s.shares[at]); s.shares[at].Led == 0 && s.shares[at].Incoming == 0 {
		s.shares = slices.Delete(s.shares, at, at+1)
	}
}

// CountShare adds a led scope to the share of its leader (sign 1), or subtracts it (sign -1).
func (g *Tables) CountShare(sc *Scope, sign int) {
	if !sc.IsShard() {
		return
	}
	sc.LeaderSession.editShare(sc.Set, func(x *share) {
		x.Led += sign
		switch at, _ := slices.BinarySearch(x.OpeningSince, sc.IssuedWallNs); {
		case !sc.Opening:
		case sign > 0:
			g.Opening[sc.Spec.Id] = sc
			x.OpeningSince = slices.Insert(x.OpeningSince, at, sc.IssuedWallNs)
		default:
			delete(g.Opening, sc.Spec.Id)
			x.OpeningSince = slices.Delete(x.OpeningSince, at, at+1)
		}
		x.Opening = len(x.OpeningSince)
	})
}

// IsPooled reports whether a scope is a shard for which sessions campaign only by kind or labels. A job never is.
func (g *Tables) IsPooled(sc *Scope) bool {
	return sc.IsShard() && g.Follows(rule.ShardsInSteps) && g.Demand.Named[sc.Spec.Id] == 0
}

// IndexSelectors updates what is derived from a live session's candidacies.
func (g *Tables) IndexSelectors(s *Session) {
	g.Reporters -= min(len(s.ReportingSelectors), 1)
	s.ReportingSelectors = nil
	var namespaces []string
	for _, st := range s.Stands {
		if st.Reports {
			s.ReportingSelectors = append(s.ReportingSelectors, SelectorTraits(st.Selector))
		}
		if name := st.Selector.GetNamespace(); name != "" {
			namespaces = append(namespaces, name)
		}
	}
	slices.Sort(namespaces)
	s.Service = strings.Join(namespaces, " ")
	g.Reporters += min(len(s.ReportingSelectors), 1)
}

// Reports says whether a session has promised to report when it has opened a shard.
func (s *Session) Reports(sc *Scope) bool {
	return sc.IsShard() && slices.ContainsFunc(s.ReportingSelectors, sc.shardHasTraits)
}

// shardHasTraits is like [HasTraits], but finds a shard's namespace without a lookup in its labels.
func (s *Scope) shardHasTraits(wanted []Trait) bool {
	for _, t := range wanted {
		if isSet := t.Name == core.LabelNamespace && t.Value == s.Set && s.Set != ""; !isSet && !t.of(s.Spec) {
			return false
		}
	}
	return true
}

// AdmitsByReports reports whether a session's reports decide its admission for a scope.
func (g *Tables) AdmitsByReports(s *Session, sc *Scope) bool { return s.Reports(sc) && g.IsPooled(sc) }

// OpeningFor returns how long a shard has been led without being open.
func (s *Scope) OpeningFor(wallNs int64) time.Duration {
	if !s.Opening {
		return 0
	}
	return time.Duration(wallNs - s.IssuedWallNs)
}

// EverOpened reports whether a session has opened any shard, even before protocol 9.
func (s *Session) EverOpened() bool { return s.HasOpened || s.SlowestOpenNs != 0 }

// SessionAge returns how long ago a session joined.
func SessionAge(s *logpb.Session, wallNs int64) time.Duration {
	if s.JoinedNs == 0 {
		return placement.Never
	}
	return placement.Age(time.Duration(wallNs - s.JoinedNs))
}

// TimeSince is like [TimeBetween], but returns [placement.Never] if the stored time is unset.
func TimeSince(thenNs, wallNs int64) time.Duration {
	if thenNs == 0 {
		return placement.Never
	}
	return TimeBetween(wallNs, thenNs)
}

// IsNode reports whether a session belongs to one of the registry's own nodes.
func (g *Tables) IsNode(s *Session) bool {
	return s.Process == s.MemberId && g.NodeNamed(s.MemberId) != nil
}

// PrepareTimeout returns how long a session may prepare for one scope.
func (g *Tables) PrepareTimeout(s *Session) time.Duration {
	if g.Follows(rule.LongPrepares) {
		return s.prepareTimeout
	}
	return core.MaxPrepare
}

// pacesRetries reports whether the registry delays the retries of a scope, so that its workers need not back off.
func (g *Tables) pacesRetries(sc *Scope) bool {
	return g.Follows(rule.PlacementPolicy) && g.IsPooled(sc)
}

// ownerKey identifies a named process in four bytes, and is 0 for any other. A collision only misplaces a preference.
func ownerKey(s *logpb.Session) uint32 {
	if s.Process == "" {
		return 0
	}
	return crc32.ChecksumIEEE([]byte(core.ProcessID(s.MemberId, s.Process)))
}

// AddOwner adds the session of a named process to SessionsByOwner.
func (g *Tables) AddOwner(s *Session) {
	if s.OwnerKey != 0 {
		g.SessionsByOwner[s.OwnerKey] = append(g.SessionsByOwner[s.OwnerKey], s)
	}
}

func (g *Tables) RemoveOwner(s *Session) {
	if g.SessionsByOwner[s.OwnerKey] = Without(g.SessionsByOwner[s.OwnerKey], func(x *Session) bool { return x == s }); len(g.SessionsByOwner[s.OwnerKey]) == 0 {
		delete(g.SessionsByOwner, s.OwnerKey)
	}
}

// FormerlyOwnedBy reports whether a session's process is the former owner of the scope.
func (s *Scope) FormerlyOwnedBy(x *Session) bool {
	return s.FormerOwner != 0 && s.FormerOwner == x.OwnerKey
}

// Orphaned reports whether the scope still names a leader whose session has ended.
func (s *Scope) Orphaned() bool { return s.LeaderSession != nil && s.LeaderSession.Ended != nil }

// AddEnded stores an ended session that orphaned scopes still name as their leader.
func (g *Tables) AddEnded(s *Session) {
	g.EndedSessions[s.ID()] = s
	g.EndedBytes += proto.Size(s.Session)
	g.State.EndedSessions = slices.Insert(g.State.EndedSessions, FindSession(g.State.EndedSessions, s.Id), s.Session)
}

// PacesShards reports whether entries may limit their work on shards, which they do from protocol 9 on.
func (g *Tables) PacesShards() bool { return g.Follows(rule.PacedShards) }

func (g *Tables) EntryLimitsShards() bool {
	return g.Entry != nil && g.Entry.MaxShards != nil && g.PacesShards()
}

// InBatch reports whether the current command works on queued shards.
func (g *Tables) InBatch() bool { return g.Command.GetElect() != nil && g.EntryLimitsShards() }

package tables

import (
	"cmp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Trait is a property of a scope that a selector can require: its id, its kind or a label. Indexes
// by trait find the candidacies for a scope, and the vacancies for a candidacy, without a full scan.
type Trait struct{ Name, Value string }

// Traits that are not labels. A label key cannot contain a slash.
const (
	traitID   = "/id"
	TraitKind = "/kind"
)

// TraitsOf lists the traits of a scope except for its id, which no other scope has.
func TraitsOf(spec *logpb.ScopeSpec) []Trait {
	return withLabels([]Trait{{TraitKind, spec.Kind}}, spec.Labels)
}

// SelectorTraits lists the traits that a selector requires. If there are none, it selects every
// scope.
func SelectorTraits(sel *logpb.Selector) (wanted []Trait) {
	if sel.GetId() != "" {
		wanted = append(wanted, Trait{traitID, sel.GetId()})
	}
	if sel.GetKind() != "" {
		wanted = append(wanted, Trait{TraitKind, sel.GetKind()})
	}
	if sel.GetNamespace() != "" {
		wanted = append(wanted, Trait{core.LabelNamespace, sel.GetNamespace()})
	}
	return withLabels(wanted, sel.GetLabels())
}

func withLabels(traits []Trait, labels map[string]string) []Trait {
	for _, k := range core.SortedKeys(labels) {
		traits = append(traits, Trait{k, labels[k]})
	}
	return traits
}

// HasTraits reports whether a scope has all the wanted traits.
func HasTraits(spec *logpb.ScopeSpec, wanted []Trait) bool {
	for _, t := range wanted {
		if !t.of(spec) {
			return false
		}
	}
	return true
}

func (t Trait) of(spec *logpb.ScopeSpec) bool {
	switch t.Name {
	case traitID:
		return spec.Id == t.Value
	case TraitKind:
		return spec.Kind == t.Value
	}
	value, ok := spec.Labels[t.Name]
	return ok && value == t.Value
}

// CandidacyList lists the candidacies with the same selector.
type CandidacyList struct {
	traits      []Trait
	indexedBy   Trait       // the list's key in byTrait: one of traits, or the zero Trait if there are none
	Candidacies []Candidacy // sorted by session
}

// Candidacy is a session with one of its candidacies.
type Candidacy struct {
	Session *Session
	Stand   *logpb.Stand
}

// CandidacyIndex indexes the candidacies of all sessions that may be elected, so that the cost of an election
// depends only on the candidacies for its scope. It is derived from the sessions, cordons and
// observations.
type CandidacyIndex struct {
	BySelector map[string]*CandidacyList
	byTrait    map[Trait][]*CandidacyList
	Cache      MatchCache
}

// MatchCache holds the latest result of [CandidacyIndex.Matching], which one election needs many times.
type MatchCache struct {
	Enabled bool // only while an entry is applied, because readers run concurrently
	scope   *Scope
	lists   []*CandidacyList
}

func NewCandidacyIndex() CandidacyIndex {
	return CandidacyIndex{BySelector: map[string]*CandidacyList{}, byTrait: map[Trait][]*CandidacyList{}}
}

// selectorKey returns a key that only selectors with the same traits share.
func selectorKey(traits []Trait) string {
	var b strings.Builder
	for _, t := range traits {
		b.WriteString(t.Name + "\x00" + t.Value + "\x00")
	}
	return b.String()
}

// Add adds a candidacy. first is true if it is the only one with its selector.
func (x *CandidacyIndex) Add(s *Session, st *logpb.Stand) (first bool) {
	traits := SelectorTraits(st.Selector)
	key := selectorKey(traits)
	l := x.BySelector[key]
	if l == nil {
		l = &CandidacyList{traits: traits, indexedBy: x.rarest(traits)}
		x.BySelector[key], x.Cache.scope = l, nil
		x.byTrait[l.indexedBy] = append(x.byTrait[l.indexedBy], l)
	}
	l.Candidacies = slices.Insert(l.Candidacies, l.find(s), Candidacy{Session: s, Stand: st})
	return len(l.Candidacies) == 1
}

// find returns the index of the session's first candidacy, or where to insert it.
func (l *CandidacyList) find(s *Session) int {
	at, _ := slices.BinarySearchFunc(l.Candidacies, s.Id, func(x Candidacy, id uint64) int { return cmp.Compare(x.Session.Id, id) })
	return at
}

// Of lists the candidacies of one session. Several of its selectors may have the same traits.
func (l *CandidacyList) Of(s *Session) []Candidacy {
	from := l.find(s)
	to := from
	for to < len(l.Candidacies) && l.Candidacies[to].Session == s {
		to++
	}
	return l.Candidacies[from:to]
}

// Remove removes a candidacy, which must be in the index.
func (x *CandidacyIndex) Remove(s *Session, st *logpb.Stand) {
	key := selectorKey(SelectorTraits(st.Selector))
	l := x.BySelector[key]
	at := l.find(s)
	for l.Candidacies[at].Stand != st {
		at++
	}
	l.Candidacies = slices.Delete(l.Candidacies, at, at+1)
	if len(l.Candidacies) > 0 {
		return
	}
	delete(x.BySelector, key)
	x.Cache.scope = nil
	if left := slices.DeleteFunc(x.byTrait[l.indexedBy], func(o *CandidacyList) bool { return o == l }); len(left) > 0 {
		x.byTrait[l.indexedBy] = left
	} else {
		delete(x.byTrait, l.indexedBy)
	}
}

// rarest returns the trait under which byTrait holds the fewest candidacy lists.
func (x *CandidacyIndex) rarest(traits []Trait) (rarest Trait) {
	for i, t := range traits {
		if i == 0 || len(x.byTrait[t]) < len(x.byTrait[rarest]) {
			rarest = t
		}
	}
	return rarest
}

// Matching returns the candidacy lists whose selectors match a scope. The caller must not modify them.
func (x *CandidacyIndex) Matching(sc *Scope) (found []*CandidacyList) {
	if x.Cache.scope == sc {
		return x.Cache.lists
	}
	found = x.appendMatching(found, sc, Trait{})
	found = x.appendMatching(found, sc, Trait{traitID, sc.Spec.Id})
	for _, t := range sc.Traits {
		found = x.appendMatching(found, sc, t)
	}
	if x.Cache.Enabled {
		x.Cache.scope, x.Cache.lists = sc, found
	}
	return found
}

func (x *CandidacyIndex) appendMatching(found []*CandidacyList, sc *Scope, with Trait) []*CandidacyList {
	for _, l := range x.byTrait[with] {
		if HasTraits(sc.Spec, l.traits) {
			found = append(found, l)
		}
	}
	return found
}

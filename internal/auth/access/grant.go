package access

import (
	"fmt"
	"maps"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// EveryScope is the ID of a [Grant] that covers every scope.
const EveryScope = "*"

// kindLease is the kind, and the first segment of the id, of the scopes behind Kubernetes Leases.
const kindLease = "lease"

// Grant lets a member campaign for the scopes that meet all of its conditions. A Grant without conditions covers
// nothing; use [EveryScope] to cover everything.
type Grant struct {
	Kind      string            `yaml:"kind"`
	Namespace string            `yaml:"namespace"` // the label core.LabelNamespace, which every shard has
	ID        string            `yaml:"id"`        // an id, PREFIX/* for all ids below PREFIX, or EveryScope alone
	Labels    map[string]string `yaml:"labels"`
	// Assigns lists the scopes that the member may place while it leads a scope that this grant covers. Each entry is an
	// id, PREFIX/*, or EveryScope.
	Assigns []string `yaml:"assigns"`
	// MaxPriority is the highest priority that the member may campaign with. An [Entry] sets it for all its grants.
	MaxPriority int32
}

// covers reports whether the grant allows a candidacy with this selector and priority. A nil selector selects all
// scopes. The grant must cover every scope that the selector could ever select, so each of its conditions must
// appear in the selector or follow from the selector's id.
//
// The pattern shard/NAMESPACE/* covers a selector for the kind shard in that namespace, and shard/* covers a
// selector for the kind shard.
//
// Covers does not allow the member to declare the scope; see [Caller.MayDeclare].
func (g Grant) covers(sel *logpb.Selector, priority int32) bool {
	if priority > g.MaxPriority || g.check() != nil || core.ValidateSelector(sel) != nil {
		return false
	}
	known, possible := factsOf(sel)
	if !possible || g.ID == EveryScope {
		return possible
	}
	// A label that an administrator puts on global-control must not give it away by name.
	if known.id == core.GlobalControl && g.ID != core.GlobalControl && g.Kind != core.KindGlobal {
		return false
	}
	return g.matches(known)
}

// matches reports whether the conditions of a valid grant hold for every scope with these facts.
func (g Grant) matches(known facts) bool {
	return (g.ID == "" || core.MatchScope(g.ID, known.id) || g.namesShards(known)) &&
		(g.Kind == "" || g.Kind == known.kind) &&
		(g.Namespace == "" || g.Namespace == known.labels[core.LabelNamespace]) &&
		contains(known.labels, g.Labels)
}

// namesShards reports whether the facts describe shards and the grant's id is the pattern for those shards.
func (g Grant) namesShards(known facts) bool {
	rest, shards := strings.CutPrefix(g.ID, core.KindShard+"/")
	return shards && known.kind == core.KindShard && (rest == "*" || rest == known.labels[core.LabelNamespace]+"/*")
}

// declares reports whether the grant allows a member to create the scope that sel names. The member chooses the kind
// and labels of a new scope, so they prove nothing: the grant must cover the id itself.
func (g Grant) declares(sel *logpb.Selector) bool {
	if sel.GetId() == "" || !g.covers(sel, g.MaxPriority) {
		return false
	}
	if g.ID == EveryScope {
		return true
	}
	implied := impliedBy(sel.GetId())
	// Other members campaign for these two kinds, and must not be given scopes from outside their ids.
	if kind := sel.GetKind(); (kind == core.KindShard || kind == core.KindGlobal) && kind != implied.kind {
		return false
	}
	if g.ID != "" {
		return core.MatchScope(g.ID, sel.GetId())
	}
	if g.Namespace != "" {
		g.Labels = nil // the namespace already limits the ids to shard/NAMESPACE/*
	}
	return g.matches(implied)
}

// facts are what is known about every scope that a selector selects. An empty field is unknown.
type facts struct {
	id, kind string
	labels   map[string]string
}

// impliedBy returns the kind and labels that follow from a valid id alone.
func impliedBy(id string) facts {
	implied, _ := factsOf(&logpb.Selector{Id: id})
	switch {
	case implied.kind != "":
	case id == core.GlobalControl:
		implied.kind = core.KindGlobal
	case strings.HasPrefix(id, kindLease+"/") && strings.Count(id, "/") == 2:
		implied.kind = kindLease
	default:
		implied.kind = core.KindCustom
	}
	return implied
}

// factsOf returns what follows from a selector, and whether the selector can select anything. An id under shard/
// determines the kind and two labels. Other scopes may have been declared with any kind and labels.
func factsOf(sel *logpb.Selector) (known facts, possible bool) {
	known = facts{id: sel.GetId(), kind: sel.GetKind(), labels: map[string]string{}}
	maps.Copy(known.labels, sel.GetLabels())
	possible = true
	learn := func(label, value string) {
		if v, told := known.labels[label]; told && v != value {
			possible = false
		}
		known.labels[label] = value
	}
	if sel.GetNamespace() != "" {
		learn(core.LabelNamespace, sel.GetNamespace())
	}
	if parts := strings.Split(known.id, "/"); parts[0] == core.KindShard && len(parts) == 3 {
		possible = possible && (known.kind == "" || known.kind == core.KindShard)
		known.kind = core.KindShard
		learn(core.LabelNamespace, parts[1])
		learn(core.LabelShardID, parts[2])
	}
	return known, possible
}

func contains(labels, wanted map[string]string) bool {
	for name, value := range wanted {
		if v, there := labels[name]; !there || v != value {
			return false
		}
	}
	return true
}

// check refuses a grant that is empty or malformed.
func (g Grant) check() error {
	if err := g.checkAssigns(); err != nil {
		return err
	}
	others := g.Kind != "" || g.Namespace != "" || len(g.Labels) > 0
	switch {
	case g.ID == EveryScope && others:
		return fmt.Errorf("%q cannot be combined with further conditions; keep one or the other", EveryScope)
	case g.ID == EveryScope:
		return nil
	case g.ID == "" && !others:
		return fmt.Errorf("has no condition; write an id, kind, namespace or labels, or %q for every scope", EveryScope)
	}
	if g.ID != "" {
		if err := core.CheckScopePattern(g.ID); err != nil {
			return plain(err)
		}
	}
	return plain(core.ValidateSelector(&logpb.Selector{Kind: g.Kind, Namespace: g.Namespace, Labels: g.Labels}))
}

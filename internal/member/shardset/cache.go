package shardset

import (
	"bytes"
	"slices"
	"sync"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxOutdated bounds the names of outdated sets. Beyond it, the cache starts again.
const maxOutdated = 1024

// Cache keeps the summary of each set until one of its scopes is declared or retired. It covers all sets, so a question
// about an unknown name costs nothing and adds nothing. The zero value is ready, and safe for concurrent use.
type Cache struct {
	mu       sync.Mutex
	sets     map[string]*controlpb.ShardSummary // nil if all are outdated
	outdated map[string]bool
	// These identify the last record that was read. The hash reveals a registry that was restored or emptied.
	nextSeq uint64
	head    []byte
}

// Summary returns the summary of a set, which must not be modified. read must hold the registry while it calls its argument.
func (c *Cache) Summary(name string, read func(func(*logpb.State)) error) (*controlpb.ShardSummary, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var scopes []*logpb.Scope
	var stale bool
	err := read(func(state *logpb.State) {
		c.catchUp(state)
		if stale = c.sets == nil || c.outdated[name]; stale {
			scopes = slices.Clone(state.Scopes) // later entries replace scopes instead of changing them
		}
	})
	if err != nil {
		return nil, err
	}
	if stale {
		c.rebuild(scopes)
	}
	if summary := c.sets[name]; summary != nil {
		return summary, nil
	}
	return &controlpb.ShardSummary{}, nil
}

// catchUp notes which sets have changed. It reads each record once, however many callers ask.
func (c *Cache) catchUp(state *logpb.State) {
	added, head := state.NextAuditSeq-c.nextSeq, c.head
	c.nextSeq, c.head = state.NextAuditSeq, state.AuditHead
	if c.sets == nil || added == 0 && bytes.Equal(head, c.head) {
		return
	}
	kept := uint64(len(state.History))
	if added == 0 || added > kept || !bytes.Equal(state.History[kept-added].PrevHash, head) {
		c.sets = nil
		return
	}
	for _, r := range state.History[kept-added:] {
		if kind := core.EventKind(r.Kind); kind == core.EventScopeDeclared || kind == core.EventScopeRetired {
			if name, _, ok := Split(r.Scope); ok {
				c.outdated[name] = true
			}
		}
	}
	if len(c.outdated) > maxOutdated {
		c.sets = nil
	}
}

// rebuild summarizes the outdated sets.
func (c *Cache) rebuild(scopes []*logpb.Scope) {
	members := map[string][]int32{} // as indexes, because a cold start repeats this for every declaration
	for i, scope := range scopes {
		if name, _, ok := Split(scope.Spec.Id); ok && (c.sets == nil || c.outdated[name]) {
			members[name] = append(members[name], int32(i))
		}
	}
	if c.sets == nil {
		c.sets = map[string]*controlpb.ShardSummary{}
	}
	for name := range c.outdated {
		delete(c.sets, name)
	}
	c.outdated = map[string]bool{}
	for name, indexes := range members {
		set := make([]declared, len(indexes))
		for n, i := range indexes {
			scope := scopes[i]
			set[n] = declared{scope.Spec.Id, scope.Spec.Labels[LabelCount], scope.OnDemand || scope.DeclaredBy != ""}
		}
		s := summarize(set)
		if c.sets[name] = s; Unlabelled(s) && s.Scopes != extent(s.Ranges) {
			c.outdated[name] = true // the count rises if the configuration takes a stray over, and no record shows that
		}
	}
}

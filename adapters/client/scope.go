package client

import (
	"errors"
	"fmt"
	"maps"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Scope selects the scopes to campaign for: every existing or future scope that matches all the fields that are
// set. At least one of ID, Kind, Namespace and Labels must be set.
type Scope struct {
	ID        string // a single scope, such as "billing/eu"
	Kind      string // such as "shard"
	Namespace string // the name of a set of shards
	Labels    map[string]string
	// Priority ranks this process among the candidates, and the highest is elected. Its absolute value must not
	// exceed [core.MaxPriority].
	Priority int32
	// NoWait makes [Client.Run] and [Client.Once] return [ErrBusy] if another process leads the scope before this
	// one has led it. It requires ID. They still wait for a cluster that is unreachable or has reached a limit;
	// [Client.Lock] and [Job.FailAtLimit] return an error at a limit.
	NoWait bool
	// ReportsOpen promises that the function of [Client.Run] calls [Opened] for each selected shard. The process then gets
	// more shards only as it opens them. Package shards sets it.
	ReportsOpen bool
	// AsLock makes [Client.Run] campaign as [Client.Lock] does, for a task that ends: rebalancing and priorities never end the
	// leadership, and an undeclared scope needs no leader afterwards. It requires ID. Jobs ignore it.
	AsLock bool
	// OnPrepare, if not nil, is called before each call of [Options.Prepare] for a selected scope, for example to update a readiness
	// probe. The function that it returns gets the result. That is [ErrClosed] or [ErrLeaseLapsed] if Prepare has failed while the
	// client was closing or had no lease, which says nothing about this process. Neither function may block.
	OnPrepare func(t Token) (ended func(error))
}

func (s Scope) selector() (*logpb.Selector, error) {
	if s.ID == "" && s.Kind == "" && s.Namespace == "" && len(s.Labels) == 0 {
		return nil, errors.New("scope: an empty Scope would select every scope; set an id, kind, namespace or label")
	}
	if s.NoWait && s.ID == "" {
		return nil, errors.New("scope: NoWait applies to a single scope; set its ID")
	}
	if s.AsLock && s.ID == "" {
		return nil, errors.New("scope: AsLock applies to a single scope; set its ID")
	}
	sel := &logpb.Selector{Id: s.ID, Kind: s.Kind, Namespace: s.Namespace, Labels: maps.Clone(s.Labels)}
	if err := core.ValidateSelector(sel); err != nil {
		return nil, fmt.Errorf("scope: %w", err)
	}
	return sel, nil
}

// covers reports whether a led scope is one that sel picks.
func covers(sel *logpb.Selector, t core.Token) bool {
	if sel.GetId() != "" && sel.GetId() != t.Scope ||
		sel.GetKind() != "" && sel.GetKind() != t.ScopeKind ||
		sel.GetNamespace() != "" && sel.GetNamespace() != t.Labels[core.LabelNamespace] {
		return false
	}
	for k, want := range sel.GetLabels() {
		if v, ok := t.Labels[k]; !ok || v != want {
			return false
		}
	}
	return true
}

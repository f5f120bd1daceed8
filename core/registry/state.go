package registry

import "github.com/omnirelay/leadership/core/logpb"

// State returns the replicated state without copying it. The caller must not modify it, and may read it
// only until the next entry is applied; [Registry.Snapshot] has no such limit. A later entry replaces the
// message of a scope, session or reply that it changes, so comparing pointers shows what has changed.
func (g *Registry) State() *logpb.State { return g.state }

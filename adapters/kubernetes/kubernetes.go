// Package kubernetes is not for use outside this module. It keeps the names that releases 0.2 and 0.3 exported. Every
// node serves the Kubernetes Lease API by itself, and electors need only their usual Kubernetes library. They find
// their fencing token in the annotation that [FenceAnnotation] names.
//
// [Leases] is the reduced form of the API that a node serves during a rolling upgrade, until protocol 4 is active.
package kubernetes

import (
	"net/http"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/leaseapi"
	"github.com/omnirelay/leadership/internal/legacy/leases"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// FenceAnnotation is the annotation that has the fencing token of a Lease's holder.
const FenceAnnotation = leaseapi.FenceAnnotation

// Routes are the patterns of the paths that are served, with their methods.
var Routes = leaseapi.Routes()

// Source is the node whose registry is read.
type Source interface {
	View(f func(g *registry.Registry, s replica.Status))
	Changed() <-chan struct{}
}

// Leases answers for one node. It is safe for concurrent use.
type Leases struct{ inner *leases.Leases } // not an alias, which apidiff reports as a changed type

// New returns the Leases of a node. To create Leases without a holder, service must also have the DeclareScopes
// method of the registry service.
func New(service controlpb.LeadershipMemberServiceServer, source Source) *Leases {
	return &Leases{leases.New(service, source)}
}

// Answer answers a request to one of [Routes], except a watch, with a value to be encoded as JSON.
func (l *Leases) Answer(r *http.Request, body []byte) (any, error) { return l.inner.Answer(r, body) }

// Watch reports how Leases change: first the lines in First, and then the events after the cursor After.
type Watch struct {
	First []byte
	After core.Cursor
	// Encode converts events to lines. If it also returns an error, those lines are the last.
	Encode func([]registry.StreamItem) ([]byte, error)
}

// Watch starts a watch.
func (l *Leases) Watch(r *http.Request) (*Watch, error) {
	watch, err := l.inner.Watch(r)
	return (*Watch)(watch), err
}

// Watches reports whether a request is for [Leases.Watch].
func Watches(r *http.Request) bool { return leases.Watches(r) }

// Writes reports whether a request may change a Lease, and so may have a body.
func Writes(r *http.Request) bool { return leaseapi.Writes(r) }

// StatusOf converts a refusal to a Kubernetes Status object, to be encoded as JSON.
func StatusOf(p wire.Problem) any { return leases.StatusOf(p) }

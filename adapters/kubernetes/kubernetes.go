// Package kubernetes keeps the names that releases 0.2 and 0.3 exported. It is not the Kubernetes Lease API of a node:
// every node serves that API by itself, and electors need only their usual Kubernetes library.
//
// [Leases] is the reduced form of the API that a node serves during a rolling upgrade, until protocol 4 is active. New
// programs need nothing from this package except [FenceAnnotation].
package kubernetes

import (
	"net/http"

	"github.com/omnirelay/leadership/internal/leaseapi"
	"github.com/omnirelay/leadership/internal/legacy/leases"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// FenceAnnotation is the annotation that has the fencing token of a Lease's holder.
const FenceAnnotation = leaseapi.FenceAnnotation

// Routes are the patterns of the paths that are served, with their methods.
var Routes = leaseapi.Routes()

type (
	// Source is the node whose registry is read.
	Source = leases.Source
	// Leases answers Lease requests for one node, with its methods Answer and Watch. It is safe for concurrent use.
	Leases = leases.Leases
	// Watch reports how Leases change: first the lines in First, and then the events after the cursor After.
	Watch = leases.Watch
)

// New returns the Leases of a node. To create Leases without a holder, service must also have the DeclareScopes
// method of the registry service.
func New(service controlpb.LeadershipMemberServiceServer, source Source) *Leases {
	return leases.New(service, source)
}

// Watches reports whether a request is for the Watch method of [Leases].
func Watches(r *http.Request) bool { return leases.Watches(r) }

// Writes reports whether a request may change a Lease, and so may have a body.
func Writes(r *http.Request) bool { return leaseapi.Writes(r) }

// StatusOf converts a refusal to a Kubernetes Status object, to be encoded as JSON.
func StatusOf(p wire.Problem) any { return leases.StatusOf(p) }

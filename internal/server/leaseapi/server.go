// Package leaseapi serves Kubernetes Lease objects from the registry, following the Kubernetes API conventions.
//
// A write is computed from the current object, as kube-apiserver does it. The registry then stores the result and
// changes the leadership in one step, unless the Lease has changed meanwhile. The registry alone decides who holds a
// Lease and when it expires. An expiry does not change the object: it only lets the next write take the Lease.
package leaseapi

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/notify"
	"github.com/omnirelay/leadership/internal/server/stream"
)

const (
	group      = "coordination.k8s.io"
	apiVersion = group + "/v1"

	allLeases       = "/apis/" + apiVersion + "/leases"
	namespaceLeases = "/apis/" + apiVersion + "/namespaces/{namespace}/leases"
	oneLease        = namespaceLeases + "/{name}"
	// watchPrefix begins the deprecated paths of watches.
	watchPrefix = "/apis/" + apiVersion + "/watch/"
)

// Routes returns the path patterns that are served, with their methods.
func Routes() map[string][]string {
	routes := map[string][]string{
		allLeases:       {http.MethodGet},
		namespaceLeases: {http.MethodGet, http.MethodPost, http.MethodDelete},
		oneLease:        {http.MethodGet, http.MethodPut, http.MethodPatch, http.MethodDelete},
		oneNamespace:    {http.MethodGet},
	}
	for _, path := range []string{allLeases, namespaceLeases, oneLease} {
		routes[strings.Replace(path, "/apis/"+apiVersion+"/", watchPrefix, 1)] = []string{http.MethodGet}
	}
	for path := range documents {
		routes[path], routes[path+"/{$}"] = []string{http.MethodGet}, []string{http.MethodGet}
	}
	return routes
}

// Node is the node that serves the API. Its methods find the caller in the context.
type Node interface {
	View(f func(g *registry.Registry, s replica.Status))
	Changed() <-chan struct{}
	// ReadBarrier returns nil once the node's copy has every write that was acknowledged before the call.
	ReadBarrier(ctx context.Context) error
	WriteLease(ctx context.Context, w *logpb.WriteLease) (*core.Result, error)
}

// Server answers the Lease API for one node. It is safe for concurrent use.
//
// docs/reference/api.md lists the main differences from kube-apiserver. These are the others:
//   - The server reads JSON, YAML and protobuf, but answers in JSON. A node that cannot serve closes the connection.
//   - Only members can hold a Lease. Administrators can also create, label and delete Leases.
//   - An identity must not contain control characters. A patch that grows a Lease beyond 64 KiB gets 422.
//   - A renewal counts as soon as it is stored, even if its reply is lost.
//   - After an expiry, a patch without holderIdentity may also renew the Lease if it sets metadata.resourceVersion.
//   - A patch that sets a duration of 1 s and omits holderIdentity releases the Lease, as fabric8 expects, unless it renews
//     a Lease of 1 s.
//   - The holder may delete its Lease, but not by a write that also renews it.
//   - To attribute releases, the registry remembers 8 holders of each Lease, and assumes that earlier ones were of the same
//     member. It also remembers the holders of the last 512 deleted Leases.
//   - The scope of a name above 63 characters has the first 30, an underscore, and the first 32 hexadecimal digits of its
//     SHA-256.
//   - A scope that an SDK member leads is shown as a Lease that it has just renewed. A free scope whose Lease nobody has
//     written is shown as an expired Lease of 15 s without a holder.
//   - [FenceAnnotation] is empty if the Lease names no holder. kubectl prints FENCE and SINCE in place of AGE, and the
//     items of a list include kind and apiVersion.
//   - propagationPolicy, generation and the managedFields that a client sends are ignored. preferredHolder and strategy are
//     dropped.
type Server struct {
	changes     *notify.Hub
	node        Node
	connections connections
	sorted      atomic.Pointer[registry.Listing] // the latest listing, which makes sorting the next one cheap
}

// New returns a server for a node.
func New(node Node) *Server { return &Server{changes: notify.New(node), node: node} }

// Response is a successful answer.
type Response struct {
	Code     int
	Body     any      // to be encoded as JSON
	Warnings []string // values of Warning headers
}

func ok(body any) *Response { return &Response{Code: http.StatusOK, Body: body} }

// Answer answers a request to one of [Routes] that is neither a watch nor for discovery. An error is a [*Status], or
// comes from the node or from the check of the caller's rights.
func (s *Server) Answer(r *http.Request, body []byte) (*Response, error) {
	reads := !Writes(r)
	switch {
	case reads && r.Pattern == oneLease:
		return s.get(r)
	case reads:
		return s.list(r)
	case r.Method == http.MethodDelete:
		return s.delete(r, body)
	}
	return s.write(r, body)
}

// read calls f with the node's copy of the registry, unless that may be stale without bound.
func (s *Server) read(f func(g *registry.Registry)) error {
	return stream.Read(s.node, func(g *registry.Registry, _ replica.Status) { f(g) })
}

// catchUp makes the next read linearizable. On a node that is cut off, it fails without waiting for a registrar.
func (s *Server) catchUp(ctx context.Context) error {
	if err := s.read(func(*registry.Registry) {}); err != nil {
		return err
	}
	return s.node.ReadBarrier(ctx)
}

// Writes reports whether a request may change a Lease, and so may have a body.
func Writes(r *http.Request) bool { return r.Method != http.MethodGet && r.Method != http.MethodHead }

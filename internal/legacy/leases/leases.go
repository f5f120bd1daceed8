// Package leases serves the Kubernetes Lease API as release 0.2 did, from sessions and scopes alone. A node uses it until
// protocol 4 is active, so that electors keep leading during a rolling upgrade. From then on the registry stores Lease
// objects, and internal/leaseapi serves them.
//
// A Lease is a scope, and its holder is a session. The registry decides who holds a Lease and when it expires. An
// elector's clock has no influence on either.
package leases

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/leaseapi"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	resources  = "/apis/" + apiVersion
	everywhere = resources + "/leases"
	within     = resources + "/namespaces/{namespace}/leases"
	single     = within + "/{name}"
)

// Source is the node whose registry is read.
type Source interface {
	View(f func(g *registry.Registry, s replica.Status))
	Changed() <-chan struct{}
}

// Leases answers for one node. It is safe for concurrent use.
type Leases struct {
	service  controlpb.LeadershipMemberServiceServer // finds the caller in the context
	source   Source
	renewals renewals
}

// New returns the Leases of a node. To create Leases without a holder, service must also have the DeclareScopes
// method of the registry service.
func New(service controlpb.LeadershipMemberServiceServer, source Source) *Leases {
	return &Leases{service: service, source: source, renewals: renewals{source: source, latest: map[core.SessionID]renewal{}}}
}

// Answer answers a request to one of [leaseapi.Routes], except a watch, with what is to be encoded as JSON.
func (l *Leases) Answer(r *http.Request, body []byte) (any, error) {
	if found, err := leaseapi.Discover(r); err != nil {
		return nil, core.Refuse(core.CodeNotFound, "%s", err.Error())
	} else if found != nil {
		return found.Body, nil
	}
	if r.Method == http.MethodDelete || r.Pattern != everywhere && r.Pattern != within && r.Pattern != single {
		return nil, core.Refuse(core.CodeUnsupported, "this request needs protocol 4; finish upgrading all nodes")
	}
	if leaseapi.Writes(r) || r.Pattern == single {
		found, err := l.answerSingle(r, body)
		if err != nil {
			return nil, err
		}
		return found.shown(wantsTable(r)), nil
	}
	name, err := selected(r)
	if err != nil {
		return nil, err
	}
	found, revision, err := l.list(r.PathValue("namespace"), name)
	if err != nil {
		return nil, err
	}
	if wantsTable(r) {
		return table(found, revision), nil
	}
	items := make([]object, 0, len(found))
	for _, f := range found {
		items = append(items, f.object())
	}
	return object{"kind": "LeaseList", "apiVersion": apiVersion, "metadata": object{"resourceVersion": resourceVersion(revision, 0)}, "items": items}, nil
}

// wantsTable reports whether kubectl asks, for people.
func wantsTable(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "as=Table") }

// selected is the name that a list or watch is limited to; empty: all.
func selected(r *http.Request) (name string, err error) {
	q := r.URL.Query()
	if q.Get("labelSelector") != "" {
		return "", core.Invalid("labelSelector", "label selectors are not supported; remove the parameter")
	}
	field := q.Get("fieldSelector")
	name, byName := strings.CutPrefix(field, "metadata.name=")
	if field != "" && !byName {
		return "", core.Invalid("fieldSelector", "%.60q is not supported; use metadata.name=NAME", field)
	}
	return name, nil
}

func (l *Leases) answerSingle(r *http.Request, body []byte) (*lease, error) {
	namespace, name := r.PathValue("namespace"), r.PathValue("name")
	var sent *claim
	if leaseapi.Writes(r) {
		var err error
		if sent, err = decode(r, body); err != nil {
			return nil, err
		}
		if r.Method == http.MethodPost {
			name = sent.name
		}
		if name == "" || strings.Contains(namespace+name, "/") {
			return nil, core.Invalid("metadata.name", "invalid name %.80q in namespace %.80q; use letters, digits, dots and dashes", name, namespace)
		}
	}
	// Shortly before a silent holder's lease ends, a reader waits for the end: it then asks to take over at
	// once, and not at its next look.
	found, err := l.await(r.Context(), namespace, name, func(now *lease) bool { return sent != nil || !now.ending() })
	switch {
	case err != nil:
		return nil, err
	case r.Method == http.MethodPost && found.declared:
		return nil, found.exists()
	case r.Method != http.MethodPost && !found.declared:
		return nil, core.Refuse(core.CodeNotFound, "Lease %.80s/%.80s does not exist; create it first", namespace, name)
	case sent == nil:
		return found, nil
	}
	return l.write(r, found, sent)
}

// patience is how long a request may wait for the registry. controller-runtime gives one up after 5 s, by
// its defaults.
const patience = 4500 * time.Millisecond

// await looks at a Lease until it is as wished, or patience is over.
func (l *Leases) await(ctx context.Context, namespace, name string, wished func(*lease) bool) (*lease, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		changed := l.source.Changed()
		now, err := l.look(namespace, name)
		if err != nil || wished(now) {
			return now, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return now, nil
		}
	}
}

// StatusOf converts a refusal to a Kubernetes Status object, to be encoded as JSON.
func StatusOf(p wire.Problem) any {
	return object{"kind": "Status", "apiVersion": "v1", "metadata": object{}, "status": "Failure",
		"message": p.Detail, "code": p.Status, "reason": leaseapi.Failure(p.Status, p.Detail).Reason}
}

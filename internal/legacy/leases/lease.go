package leases

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/leaseapi"
)

const (
	apiVersion = "coordination.k8s.io/v1"
	// root is where Leases lie among the scopes: lease/NAMESPACE/NAME. Their kind keeps members who
	// stand for all scopes of another kind away from them.
	root, scopeKind = "lease/", "lease"
	// holderLabel is the label of a session that says what its process calls itself.
	holderLabel = "holderIdentity"
	// durationLabel is the label of a scope that stores the duration of a Lease that was created without a holder.
	durationLabel = "leaseDurationSeconds"
)

// object is one of JSON.
type object = map[string]any

// lease is a Lease at one revision of the registry.
type lease struct {
	namespace, name string
	declared        bool
	scope           registry.ScopeStatus
	session         registry.SessionStatus // of the holder
	revision        uint64
}

func (l *lease) id() string { return root + l.namespace + "/" + l.name }

// kind is the kind of the Lease's scope, which an administrator may have declared with another one.
func (l *lease) kind() string { return cmp.Or(l.scope.Spec.GetKind(), scopeKind) }

func (l *lease) exists() error {
	return core.Refuse(core.CodeConflict, "Lease %s/%s already exists; update it instead", l.namespace, l.name)
}

// createdSeconds is the duration of a Lease that was created without a holder, or 0.
func (l *lease) createdSeconds() int64 {
	seconds, _ := strconv.ParseInt(l.scope.Spec.GetLabels()[durationLabel], 10, 32)
	return max(0, seconds)
}

// seconds is the Lease's leaseDurationSeconds.
func (l *lease) seconds() int64 {
	if !l.scope.Led {
		seconds, _ := leaseapi.FreeSpec(l.createdSeconds(), time.Time{})
		return seconds
	}
	return max(1, int64(l.session.TTL/time.Second))
}

// stored is the metadata that was written to the Lease.
func (l *lease) stored() metadata {
	if l.scope.Led {
		return metadataIn(l.session.Labels)
	}
	return metadataIn(l.scope.Spec.GetLabels())
}

// look reads a Lease from this node's copy.
func (l *Leases) look(namespace, name string) (found *lease, err error) {
	found = &lease{namespace: namespace, name: name}
	l.source.View(func(g *registry.Registry, now replica.Status) {
		err = now.Doubt()
		found.revision = g.Revision()
		found.scope, found.declared = g.Scope(found.id())
		found.session, _ = g.Session(found.scope.Leader.Session)
	})
	return found, err
}

// list reads the Leases of a namespace, or of all, and with a name only those of that name.
func (l *Leases) list(namespace, name string) (all []*lease, revision uint64, err error) {
	var listing *registry.Listing
	l.source.View(func(g *registry.Registry, now replica.Status) {
		err = now.Doubt()
		listing, revision = g.List(), g.Revision()
	})
	if err != nil {
		return nil, 0, err
	}
	below := root
	if namespace != "" {
		below += namespace + "/"
	}
	for _, id := range listing.IDs(below, core.MaxScopes, false) {
		if !strings.HasPrefix(id, below) {
			break // they are sorted
		}
		in, called, ok := parse(id)
		if !ok || name != "" && called != name {
			continue
		}
		found, err := l.look(in, called)
		if err != nil {
			return nil, 0, err
		}
		if found.declared {
			all = append(all, found)
		}
	}
	return all, revision, nil
}

// parse says which Lease a scope is, if it is one.
func parse(scope string) (namespace, name string, ok bool) {
	parts := strings.Split(scope, "/")
	if len(parts) != 3 || parts[0]+"/" != root {
		return "", "", false
	}
	return parts[1], parts[2], true
}

func (l *lease) holder() string {
	if !l.scope.Led {
		return ""
	}
	return cmp.Or(l.session.Labels[holderLabel], l.scope.Leader.LeaderID) // a member that is no elector of Kubernetes
}

// ending reports whether the holder has been silent for so long that the lease is about to end.
// The registrar notes silence in the log after 0.4 and 0.8 of a TTL, so every node says the same.
func (l *lease) ending() bool {
	return l.scope.Led && l.session.Noted && l.session.NotedAge >= l.session.TTL*3/4
}

// state is another number after every election and after every end of a leadership.
func (l *lease) state() uint64 {
	if l.scope.Led {
		return 2 * l.scope.Fence
	}
	return 2*l.scope.Fence + 1
}

// stateDigits is the length of the second part of a resource version.
const stateDigits = 20

// resourceVersion joins two numbers, since Kubernetes asks two things of one: the revision, from which
// a watch goes on, and the state that a write has seen.
func resourceVersion(revision, state uint64) string {
	return fmt.Sprintf("%d%0*d", revision, stateDigits, state)
}

func parseVersion(text string) (revision, state uint64, err error) {
	at := max(0, len(text)-stateDigits)
	revision, err = strconv.ParseUint(text[:at], 10, 64)
	if err == nil {
		state, err = strconv.ParseUint(text[at:], 10, 64)
	}
	if err != nil {
		return 0, 0, core.Invalid("resourceVersion", "%.60q was not issued by this cluster; read the Lease again", text)
	}
	return revision, state, nil
}

// checkVersion refuses a write that is based on another leadership, or another vacancy, than the present one.
func (l *lease) checkVersion(version string) error {
	if version == "" {
		return nil
	}
	_, state, err := parseVersion(version)
	if err == nil && state != l.state() {
		return errChanged()
	}
	return err
}

func errChanged() error {
	return core.Refuse(core.CodeConflict, "the Lease has changed; read it again")
}

// fence is empty while nobody holds the Lease.
func (l *lease) fence() string {
	if !l.scope.Led {
		return ""
	}
	return strconv.FormatUint(l.scope.Fence, 10)
}

// times are when the Lease was acquired, and when it was renewed. That was just now while it is
// held: no reader has to judge by its own clock whether the holder lives.
func (l *lease) times() (since, renewed time.Time) {
	if l.scope.Led {
		return time.Unix(0, l.scope.Leader.IssuedAtWall), time.Now()
	}
	_, free := leaseapi.FreeSpec(l.createdSeconds(), time.Unix(0, l.scope.VacantSinceWall))
	return free, free
}

func (l *lease) metadata() object {
	m := l.stored()
	annotations := object{leaseapi.FenceAnnotation: l.fence()}
	written, _ := m["annotations"].(object)
	maps.Copy(annotations, written)
	m["namespace"], m["name"], m["resourceVersion"], m["annotations"] = l.namespace, l.name, resourceVersion(l.revision, l.state()), annotations
	return m
}

// object is the Lease as electors read it. Some fail when a field is missing, also where nobody holds it.
func (l *lease) object() object {
	since, renewed := l.times()
	return object{"kind": "Lease", "apiVersion": apiVersion, "metadata": l.metadata(),
		"spec": object{"holderIdentity": l.holder(), "leaseDurationSeconds": l.seconds(), "leaseTransitions": l.scope.Term,
			"acquireTime": micro(since), "renewTime": micro(renewed)}}
}

// shown is the Lease in one of both forms.
func (l *lease) shown(asTable bool) object {
	if asTable {
		return table([]*lease{l}, l.revision)
	}
	return l.object()
}

// micro writes a time with six digits behind the point: some clients read no other.
func micro(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000000Z07:00") }

// table is what kubectl prints.
func table(leases []*lease, revision uint64) object {
	rows := make([]object, 0, len(leases))
	for _, l := range leases {
		since, _ := l.times()
		rows = append(rows, object{"cells": []any{l.name, l.holder(), l.fence(), micro(since)},
			"object": object{"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": l.metadata()}})
	}
	var columns []object
	for _, c := range [][3]string{{"Name", "string", "name"}, {"Holder", "string", ""}, {"Fence", "string", ""}, {"Since", "date", ""}} {
		columns = append(columns, object{"name": c[0], "type": c[1], "format": c[2], "description": "", "priority": 0})
	}
	return object{"kind": "Table", "apiVersion": "meta.k8s.io/v1", "metadata": object{"resourceVersion": resourceVersion(revision, 0)},
		"columnDefinitions": columns, "rows": rows}
}

package leases

import (
	"cmp"
	"encoding/json"
	"math"
	"net/http"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire"
)

// Watches reports whether a request is for Watch.
func Watches(r *http.Request) bool {
	wish := r.URL.Query().Get("watch")
	return r.Method == http.MethodGet && (r.Pattern == everywhere || r.Pattern == within) && (wish == "true" || wish == "1")
}

// Watch tells how Leases change: First, and then the events behind After.
type Watch struct {
	First []byte
	After core.Cursor
	// Encode makes lines of events. With an error they are the last.
	Encode func([]registry.StreamItem) ([]byte, error)
}

// Watch begins one.
func (l *Leases) Watch(r *http.Request) (*Watch, error) {
	namespace, q := r.PathValue("namespace"), r.URL.Query()
	name, err := selected(r)
	if err != nil {
		return nil, err
	}
	var first []*lease
	var revision uint64
	version, initial := q.Get("resourceVersion"), q.Get("sendInitialEvents") == "true"
	if version == "" || version == "0" || initial {
		first, revision, err = l.list(namespace, name)
	} else {
		revision, _, err = parseVersion(version)
	}
	if err != nil {
		return nil, err
	}
	asTable := wantsTable(r)
	var b batch
	for _, found := range first {
		b.add("ADDED", found.shown(asTable))
	}
	if initial {
		b.add("BOOKMARK", object{"kind": "Lease", "apiVersion": apiVersion, "metadata": object{
			"resourceVersion": resourceVersion(revision, 0), "annotations": object{"k8s.io/initial-events-end": "true"}}})
	}
	return &Watch{
		First: b, After: core.Cursor{Revision: revision, Ordinal: math.MaxUint32},
		Encode: func(all []registry.StreamItem) ([]byte, error) {
			var b batch
			for _, e := range all {
				if e.Kind == core.EventObserved { // what followed the reader's place is no longer kept
					b.add("ERROR", StatusOf(wire.Problem{Status: http.StatusGone, Detail: "resourceVersion is too old; list again"}))
					return b, core.Refuse(core.CodeTooOld, "the events after this resourceVersion are no longer kept; list again")
				}
				in, called, ok := parse(e.Record.GetScope())
				if !ok || namespace != "" && in != namespace || name != "" && called != name {
					continue
				}
				now, err := l.look(in, called)
				if err != nil {
					return nil, err
				}
				b.add(cmp.Or(changes[e.Kind], "MODIFIED"), now.shown(asTable))
			}
			return b, nil
		},
	}, nil
}

// changes names events as Kubernetes does. All others modify a Lease.
var changes = map[core.EventKind]string{core.EventScopeDeclared: "ADDED", core.EventScopeRetired: "DELETED"}

// batch is what is told at once, a line for each change.
type batch []byte

func (b *batch) add(change string, what any) {
	line, err := json.Marshal(object{"type": change, "object": what})
	if err != nil {
		panic(err) // texts and numbers always encode
	}
	*b = append(append(*b, line...), '\n')
}

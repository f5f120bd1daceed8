package controller_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// object is a ConfigMap or a Secret. Its annotation "value" is all its content.
type object struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
}

type event struct {
	Type   string `json:"type"`
	Object object `json:"object"`
	at     time.Time
}

// apiServer serves lists and watches in virtual time. As in Kubernetes, all kinds share one resource version. It sends no bookmarks.
type apiServer struct {
	mu      sync.Mutex
	events  []event // the resource version of events[i] is i+2
	changed chan struct{}
	leases  map[string]coordinationv1.Lease // by NAMESPACE/NAME
}

func (s *apiServer) record(how, kind, name, value string) (version int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	namespace, name, _ := strings.Cut(name, "/")
	s.events = append(s.events, event{how, object{metav1.TypeMeta{APIVersion: "v1", Kind: kind}, metav1.ObjectMeta{
		Namespace: namespace, Name: name, ResourceVersion: strconv.Itoa(len(s.events) + 2),
		Labels: map[string]string{"name": name}, Annotations: map[string]string{"value": value},
	}}, time.Now()})
	close(s.changed)
	s.changed = make(chan struct{})
	return len(s.events) + 1
}

// put creates or changes an object. An informer treats both events alike.
func (s *apiServer) put(kind, name, value string) int { return s.record("MODIFIED", kind, name, value) }
func (s *apiServer) delete(kind, name string)         { s.record("DELETED", kind, name, "") }

func (s *apiServer) history() ([]event, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.events, s.changed
}

// value returns the content of an object, or "" if it does not exist.
func (s *apiServer) value(kind, name string) string {
	events, _ := s.history()
	for _, e := range slices.Backward(events) {
		if e.Object.Kind == kind && e.Object.Namespace+"/"+e.Object.Name == name {
			return e.Object.Annotations["value"]
		}
	}
	return ""
}

func (s *apiServer) lease(name string) coordinationv1.LeaseSpec {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leases[name].Spec
}

func (s *apiServer) setHolder(name, holder string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lease := s.leases[name]
	lease.Spec.HolderIdentity, lease.ResourceVersion = &holder, lease.ResourceVersion+"0"
	s.leases[name] = lease
}

// serveLease serves /apis/coordination.k8s.io/v1/namespaces/NAMESPACE/leases, and refuses a write with an old version.
func (s *apiServer) serveLease(w http.ResponseWriter, r *http.Request, path []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Method == http.MethodGet {
		lease, found := s.leases[path[5]+"/"+path[7]]
		if !found {
			w.WriteHeader(http.StatusNotFound)
			return nil
		}
		return json.NewEncoder(w).Encode(lease)
	}
	var lease coordinationv1.Lease
	if err := json.NewDecoder(r.Body).Decode(&lease); err != nil {
		return err
	}
	name := path[5] + "/" + lease.Name
	if lease.ResourceVersion != s.leases[name].ResourceVersion {
		w.WriteHeader(http.StatusConflict)
		return nil
	}
	version, _ := strconv.Atoi(lease.ResourceVersion)
	lease.ResourceVersion = strconv.Itoa(version + 1)
	s.leases[name] = lease
	return json.NewEncoder(w).Encode(lease)
}

// link is one replica's connection to the API server.
type link struct {
	server  *apiServer
	warm    chan struct{} // the election waits until it is closed
	lag     atomic.Int64  // of watches and of lists that may be stale, as a time.Duration
	down    atomic.Bool
	refusal atomic.Int64 // if not 0, the status of every list of Secrets
	failure atomic.Int64 // if not 0, the status of every request
	slow    atomic.Int64 // how long each page of a list takes, as a time.Duration
	opaque  atomic.Bool  // the version of a list is not a number

	lists, leaseCalls atomic.Int64
}

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.down.Load() {
		return nil, errors.New("no route to the API server")
	}
	path, query := strings.Split(r.URL.Path, "/"), r.URL.Query()
	kind := map[string]string{"configmaps": "ConfigMap", "secrets": "Secret"}[path[len(path)-1]]
	selector, err := labels.Parse(query.Get("labelSelector"))
	if err != nil {
		return nil, err
	}
	selected := func(o object) bool {
		return o.Kind == kind && selector.Matches(labels.Set(o.Labels)) && (path[3] != "namespaces" || path[4] == o.Namespace)
	}
	if kind == "" {
		select {
		case <-l.warm:
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case l.failure.Load() != 0:
		w.WriteHeader(int(l.failure.Load()))
	case slices.Contains(path, "leases"):
		l.leaseCalls.Add(1)
		err = l.server.serveLease(w, r, path)
	case slices.Contains(path, "events"):
		w.WriteHeader(http.StatusForbidden)
	case kind == "": // the probe
	case query.Has("sendInitialEvents"): // as before Kubernetes 1.32
		w.WriteHeader(http.StatusBadRequest)
	case query.Has("watch"):
		from, _ := strconv.Atoi(query.Get("resourceVersion"))
		response := w.Result()
		response.Body = l.watch(r.Context(), from-1, selected)
		return response, nil
	case kind == "Secret" && l.refusal.Load() != 0:
		w.Header().Set("Retry-After", "30")
		w.WriteHeader(int(l.refusal.Load()))
	default:
		time.Sleep(time.Duration(l.slow.Load()))
		err = json.NewEncoder(w).Encode(l.list(kind, query, selected))
	}
	return w.Result(), err
}

// list returns small pages, which the API allows whatever the limit.
func (l *link) list(kind string, query url.Values, selected func(object) bool) any {
	events, _ := l.server.history()
	skip := 0
	if length, offset, continued := strings.Cut(query.Get("continue"), ":"); continued {
		n, _ := strconv.Atoi(length)
		events = events[:n]
		skip, _ = strconv.Atoi(offset)
	} else {
		l.lists.Add(1)
	}
	for query.Get("resourceVersion") == "0" && len(events) > 0 && time.Since(events[len(events)-1].at) < time.Duration(l.lag.Load()) {
		events = events[:len(events)-1]
	}
	state := map[string]object{}
	for _, e := range events {
		if key := e.Object.Namespace + "/" + e.Object.Name; selected(e.Object) && e.Type == "DELETED" {
			delete(state, key)
		} else if selected(e.Object) {
			state[key] = e.Object
		}
	}
	var items []object
	for _, key := range slices.Sorted(maps.Keys(state))[skip:] {
		items = append(items, state[key])
	}
	meta := metav1.ListMeta{ResourceVersion: strconv.Itoa(len(events) + 1)}
	if l.opaque.Load() {
		meta.ResourceVersion = "opaque"
	}
	if page := max(3, len(state)/3); query.Has("limit") && len(items) > page {
		items, meta.Continue = items[:page], strconv.Itoa(len(events))+":"+strconv.Itoa(skip+page)
	}
	return map[string]any{"apiVersion": "v1", "kind": kind + "List", "metadata": meta, "items": items}
}

func (l *link) watch(ctx context.Context, next int, selected func(object) bool) io.ReadCloser {
	out, in := io.Pipe()
	go func() {
		defer func() { _ = in.Close() }()
		for {
			events, changed := l.server.history()
			var due <-chan time.Time
			for ; next < len(events); next++ {
				if early := time.Duration(l.lag.Load()) - time.Since(events[next].at); early > 0 {
					due = time.After(early)
					break
				}
				if selected(events[next].Object) && json.NewEncoder(in).Encode(events[next]) != nil {
					return
				}
			}
			select {
			case <-changed:
			case <-due:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

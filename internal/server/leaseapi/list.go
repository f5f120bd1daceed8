package leaseapi

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/system/bulk"
)

type leaseList struct {
	Kind       string   `json:"kind"`
	APIVersion string   `json:"apiVersion"`
	Metadata   listMeta `json:"metadata"`
	Items      []*lease `json:"items"`
}

type listMeta struct {
	ResourceVersion    string `json:"resourceVersion"`
	Continue           string `json:"continue,omitempty"`
	RemainingItemCount int    `json:"remainingItemCount,omitempty"`
}

// listOptions are the parameters of a list or watch.
type listOptions struct {
	selector
	version, match, token string
	limit, timeoutSeconds int64
}

// isTrue reads a boolean parameter as Kubernetes does: every value but 0 and false is true.
func isTrue(q url.Values, name string) bool {
	return q.Has(name) && q.Get(name) != "0" && !strings.EqualFold(q.Get(name), "false")
}

func parseListOptions(r *http.Request) (o listOptions, err error) {
	q, watch := r.URL.Query(), Watches(r)
	if o.selector, err = parseSelector(r); err != nil {
		return o, err
	}
	for name, into := range map[string]*int64{"limit": &o.limit, "timeoutSeconds": &o.timeoutSeconds} {
		if *into, err = strconv.ParseInt(q.Get(name), 10, 64); err != nil && q.Get(name) != "" {
			return o, badRequest("invalid %s %.40q; use an integer", name, q.Get(name))
		}
	}
	o.version, o.match, o.token = q.Get("resourceVersion"), q.Get("resourceVersionMatch"), q.Get("continue")
	var p problems
	switch initial := q.Has("sendInitialEvents"); {
	case watch && initial && o.match != "NotOlderThan":
		p.add("Forbidden", "resourceVersionMatch", "must be NotOlderThan if sendInitialEvents is set")
	case watch && !initial && o.match != "":
		p.add("Forbidden", "resourceVersionMatch", "is allowed for a watch only with sendInitialEvents")
	case !watch && initial:
		p.add("Forbidden", "sendInitialEvents", "is allowed only for a watch")
	case o.match == "":
	case o.token != "" || !watch && o.version == "" || o.match == "Exact" && o.version == "0":
		p.add("Forbidden", "resourceVersionMatch", "needs a specific resourceVersion, and is not allowed with continue")
	case o.match != "Exact" && o.match != "NotOlderThan":
		p.add("NotSupported", "resourceVersionMatch", "unsupported value %.40q; use Exact or NotOlderThan", o.match)
	}
	return o, p.status("meta.k8s.io", "ListOptions", "")
}

// parseVersion returns 0 for an empty resourceVersion.
func parseVersion(text string) (uint64, error) {
	version, err := strconv.ParseUint(text, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange): // it was issued before protocol 4
		return 0, expired()
	case err != nil && text != "":
		return 0, badRequest("invalid resourceVersion %.60q; use one that this server returned", text)
	}
	return version, nil
}

// reach makes sure that this node's copy is as new as a resourceVersion parameter demands, and returns its number.
// An empty one demands the latest state, and 0 accepts any.
func (s *Server) reach(ctx context.Context, text string) (uint64, error) {
	version, err := parseVersion(text)
	if err != nil {
		return 0, err
	}
	var latest uint64
	readLatest := func(g *registry.Registry) { latest = g.LeaseVersion() }
	if err := s.read(readLatest); err != nil || text != "" && version <= latest {
		return version, err
	}
	if err := s.catchUp(ctx); err != nil {
		return 0, err
	}
	if err := s.read(readLatest); err != nil || version <= latest {
		return version, err
	}
	status := Failure(http.StatusGatewayTimeout, fmt.Sprintf("Too large resource version: %d, current: %d; list the Leases again", version, latest))
	status.Details = &details{Causes: []cause{{Reason: "ResourceVersionTooLarge", Message: "Too large resource version"}}}
	return 0, status
}

func (s *Server) list(r *http.Request) (*Response, error) {
	found, err := s.page(r)
	if err != nil {
		return nil, err
	}
	return ok(presentList(r, found)), nil
}

// page returns the Leases that a list request asks for. All pages of one list show the same version.
func (s *Server) page(r *http.Request) (*leaseList, error) {
	o, err := parseListOptions(r)
	if err != nil {
		return nil, err
	}
	var after string
	if o.token != "" {
		if o.version, after, err = parseContinue(o); err != nil {
			return nil, err
		}
	}
	version, err := s.reach(r.Context(), o.version)
	if err != nil {
		return nil, err
	}
	if exact := o.token != "" || o.match == "Exact" || o.match == "" && o.limit > 0; !exact {
		version = 0
	}
	if !Writes(r) { // a deletion goes on to wait for the log
		if err := bulk.Acquire(r.Context(), bulk.Lists); err != nil {
			return nil, err
		}
	}
	states, version, err := s.statesAt(o.selector, version, after)
	if err != nil {
		return nil, err
	}
	found := &leaseList{Kind: "LeaseList", APIVersion: apiVersion, Metadata: listMeta{ResourceVersion: formatNumber(version)}, Items: []*lease{}}
	for i, item := range states {
		if o.limit > 0 && int64(len(found.Items)) == o.limit {
			found.Metadata.Continue = base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%d %s", version, states[i-1].scope))
			if len(o.labels)+len(o.fields) == 0 {
				found.Metadata.RemainingItemCount = len(states) - i
			}
			break
		}
		if l, err := s.show(item.scope, item.state); err != nil {
			return nil, err
		} else if o.matches(l) {
			found.Items = append(found.Items, l)
		}
	}
	return found, nil
}

func parseContinue(o listOptions) (version, after string, err error) {
	if o.version != "" && o.version != "0" {
		return "", "", badRequest("resourceVersion is not allowed with continue")
	}
	data, err := base64.RawURLEncoding.DecodeString(o.token)
	version, after, found := strings.Cut(string(data), " ")
	if err != nil || !found {
		return "", "", badRequest("invalid continue token; use the one in the metadata of the previous page")
	}
	return version, after, nil
}

// listedState is the state of one Lease in a list.
type listedState struct {
	scope string
	state *logpb.Lease
}

// statesAt returns the Leases that a selector covers as they were at a version, and that version. 0 means the latest. They are
// sorted by scope, and follow the scope after.
func (s *Server) statesAt(sel selector, version uint64, after string) (states []listedState, _ uint64, err error) {
	var later []registry.LeaseChange
	var kept bool
	var all *registry.Listing
	err = s.read(func(g *registry.Registry) {
		if version == 0 {
			version = g.LeaseVersion()
		}
		all = g.List()
		later, kept = g.LeaseChanges(version, math.MaxInt)
	})
	if err != nil {
		return nil, 0, err
	}
	if !kept {
		return nil, 0, expired()
	}
	then := map[string]*logpb.Lease{}
	for _, change := range slices.Backward(later) {
		then[change.Scope] = change.Before
	}
	add := func(scope string, state *logpb.Lease) {
		if state != nil && scope > after && sel.covers(scope) {
			states = append(states, listedState{scope, state})
		}
	}
	all.Sort(s.sorted.Load())
	s.sorted.Store(all)
	for scope, state := range all.Leases(scopePrefix+sel.namespace, after) {
		if earlier, changed := then[scope]; changed {
			state = earlier
			delete(then, scope)
		}
		add(scope, state)
	}
	if len(then) > 0 { // some have been deleted since
		for scope, state := range then {
			add(scope, state)
		}
		slices.SortFunc(states, func(a, b listedState) int { return strings.Compare(a.scope, b.scope) })
	}
	return states, version, nil
}

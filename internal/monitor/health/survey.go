// Package health judges a cluster by what its nodes report. It is the only judge: "omnirelay status", the live page and the metric
// behind the alerts all show the troubles of [Advisor.Judge], each with a [Code], a [Severity] and its subjects.
//
// Judge is a function of the nodes' answers. What needs a past, such as the age of an outage, comes from each node's [Watch] as the
// findings in its answer. A node exports the verdict on its own answer, and the command adds what its [Survey] finds.
package health

import (
	"crypto/x509"
	"slices"
	"strings"
	"sync"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// View is the cluster as one node sees it, or the reason why the node reports nothing.
type View struct {
	Name, Address string
	// Discovered is true if the address came from another node. It may be valid only inside the cluster's network.
	Discovered bool

	Status      *controlpb.ReadStatusResponse // nil if the request failed, or was not made
	Failure     string                        // why the request failed
	Refused     bool                          // the node is running, but refused the request
	Distrust    string                        // the certificate problem behind Failure, with its remedy
	Certificate *x509.Certificate             // the node's, if it is known
}

func (v *View) ready() bool { return v.Status != nil && v.Status.GetStale() == "" }

// Survey calls ask for the given nodes in parallel, and then for the nodes that only their answers name. The
// function address selects the listener to ask. The result is sorted by name.
func Survey(views []View, address func(*controlpb.Node) string, ask func(*View)) []View {
	for asked := 0; asked < len(views); {
		var all sync.WaitGroup
		for i := asked; i < len(views); i++ {
			all.Go(func() {
				v := &views[i]
				if ask(v); v.Status != nil {
					v.Name = v.Status.GetNode()
				}
			})
		}
		all.Wait()
		asked = len(views)
		for _, v := range views {
			for _, n := range v.Status.GetNodes() {
				views = withNode(views, n.GetName(), address(n))
			}
		}
	}
	slices.SortFunc(views, func(a, b View) int { return strings.Compare(a.Name+a.Address, b.Name+b.Address) })
	return views
}

// withNode adds a node that another node has named, unless it is already known.
func withNode(views []View, name, address string) []View {
	if address == "" || find(views, name) != nil {
		return views
	}
	i := slices.IndexFunc(views, func(v View) bool { return v.Address == address })
	if i < 0 {
		return append(views, View{Name: name, Address: address, Discovered: true})
	}
	if views[i].Name == "" {
		views[i].Name = name
	}
	return views
}

func find(views []View, name string) *View {
	if i := slices.IndexFunc(views, func(v View) bool { return v.Name == name }); i >= 0 {
		return &views[i]
	}
	return nil
}

// Freshest returns the most recent answer, preferring nodes that are ready. It returns nil if no node answered.
func Freshest(views []View) (best *controlpb.ReadStatusResponse) {
	for _, v := range views {
		s := v.Status
		sure, surer := s.GetStale() == "", best.GetStale() == ""
		if s != nil && (best == nil || sure && !surer || sure == surer && s.GetRevision() > best.GetRevision()) {
			best = s
		}
	}
	return best
}

// entry returns a node's row in an answer, or nil.
func entry(status *controlpb.ReadStatusResponse, name string) *controlpb.Node {
	for _, n := range status.GetNodes() {
		if n.GetName() == name {
			return n
		}
	}
	return nil
}

// reachable reports whether the registrar hears from a node, according to the nodes that are ready. The
// registrar's own answer takes precedence.
func reachable(views []View, name string) (is, known bool) {
	for _, v := range views {
		n := entry(v.Status, name)
		if !v.ready() || n == nil || n.Reachable == nil {
			continue
		}
		is, known = n.GetReachable(), true
		if entry(v.Status, v.Name).GetRegistrar() {
			break
		}
	}
	return is, known
}

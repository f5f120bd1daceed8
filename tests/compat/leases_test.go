//go:build compat

package compat_test

import (
	"encoding/json"
	"net/http"
	"strconv"
)

const (
	allLeases = "/apis/coordination.k8s.io/v1/leases"
	ourLeases = "/apis/coordination.k8s.io/v1/namespaces/compat/leases"
)

// leases returns every Kubernetes Lease.
func (c *cluster) leases() []object {
	c.t.Helper()
	var list struct{ Items []object }
	must(c.t, json.Unmarshal(c.get(allLeases), &list))
	return list.Items
}

// writeLease sends a Lease as a member, and returns the stored Lease.
func (c *cluster) writeLease(method, path string, lease object) (stored object) {
	c.t.Helper()
	lease["apiVersion"], lease["kind"] = "coordination.k8s.io/v1", "Lease"
	body, err := json.Marshal(lease)
	must(c.t, err)
	must(c.t, json.Unmarshal(c.askAs(c.member, method, ourLeases+path, body), &stored))
	return stored
}

// createLease creates a Lease that nobody holds.
func (c *cluster) createLease(name string) object {
	c.t.Helper()
	return c.writeLease(http.MethodPost, "", object{"metadata": object{
		"name": name, "labels": object{"team": "billing"}, "annotations": object{"note": "kept"}, "finalizers": []string{"example.com/keep"},
	}})
}

// holdLease takes or renews a Lease for an hour, and returns it with its fencing token.
func (c *cluster) holdLease(lease object, holder string) (held object, fence uint64) {
	c.t.Helper()
	held = c.updateLease(lease, holder, object{"holderIdentity": holder, "leaseDurationSeconds": 3600, "leaseTransitions": 3})
	annotations := held["metadata"].(object)["annotations"].(object)
	fence, err := strconv.ParseUint(annotations["leadership/fence"].(string), 10, 64)
	must(c.t, err)
	return held, fence
}

func (c *cluster) releaseLease(lease object, holder string) {
	c.t.Helper()
	c.updateLease(lease, holder, object{"holderIdentity": "", "leaseDurationSeconds": 1, "leaseTransitions": 3})
}

// updateLease replaces the spec of a Lease. The request fails if the Lease's uid or resourceVersion has changed.
func (c *cluster) updateLease(lease object, manager string, spec object) object {
	c.t.Helper()
	path := "/" + lease["metadata"].(object)["name"].(string) + "?fieldManager=" + manager
	return c.writeLease(http.MethodPut, path, object{"metadata": lease["metadata"], "spec": spec})
}

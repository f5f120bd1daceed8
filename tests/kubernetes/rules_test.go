//go:build setup

package kubernetes_test

import (
	"maps"
	"net/http"
	"time"
)

// rule is how one library competes for a Lease that exists. Given the Lease as the contender has just read it, it returns
// the write to send, or nil. The rules follow the libraries' sources.
type rule func(c *contender, lease object) *request

var rules = map[string]rule{
	"client-go":            clientGoRule,
	"java":                 javaRule,
	"dotnet":               dotNetRule,
	"python":               pythonRule,
	"kube-leader-election": kubeLeaderElectionRule,
	"kube-lease-manager":   kubeLeaseManagerRule,
	"read-modify-write":    readModifyWriteRule,
}

func holderOf(lease object) string { return textAt(lease, "spec", "holderIdentity") }

func durationOf(lease object) time.Duration {
	seconds, _ := at(lease, "spec", "leaseDurationSeconds").(float64)
	return time.Duration(seconds) * time.Second
}

// endOf returns when a Lease ends by its own fields. Without them, it has ended long ago.
func endOf(lease object) time.Time {
	renewed, _ := time.Parse(time.RFC3339Nano, textAt(lease, "spec", "renewTime"))
	return renewed.Add(durationOf(lease))
}

func lacks(lease object, fields ...string) bool {
	for _, field := range fields {
		if at(lease, "spec", field) == nil {
			return true
		}
	}
	return false
}

func microNow() string { return time.Now().UTC().Format("2006-01-02T15:04:05.000000Z") }

// record returns the spec with which the contender takes or renews a Lease.
func (c *contender) record(lease object) object {
	transitions, _ := at(lease, "spec", "leaseTransitions").(float64)
	spec := object{"holderIdentity": c.name, "leaseDurationSeconds": leaseDuration.Seconds(), "acquireTime": microNow(),
		"renewTime": microNow(), "leaseTransitions": transitions + 1}
	if holderOf(lease) == c.name {
		spec["acquireTime"], spec["leaseTransitions"] = at(lease, "spec", "acquireTime"), transitions
	}
	return spec
}

func (c *contender) put(lease, spec object) *request {
	lease = maps.Clone(lease)
	lease["spec"] = spec
	return &request{method: http.MethodPut, path: c.path(), body: toJSON(lease)}
}

func (c *contender) patch(manager string, body object) *request {
	return &request{method: http.MethodPatch, path: c.path() + "?fieldManager=" + manager, kind: mergePatch, body: toJSON(body)}
}

// clientGoRule waits for the record's own duration, unless there is no holder.
func clientGoRule(c *contender, lease object) *request {
	if holder := holderOf(lease); holder != "" && holder != c.name && time.Since(c.observedAt) < durationOf(lease) {
		return nil
	}
	return c.put(lease, c.record(lease))
}

// javaRule waits for the configured duration, also for an empty holder, unless a field is missing.
func javaRule(c *contender, lease object) *request {
	complete := !lacks(lease, "holderIdentity", "acquireTime", "renewTime")
	if complete && holderOf(lease) != c.name && time.Since(c.observedAt) < leaseDuration {
		return nil
	}
	return c.put(lease, c.record(lease))
}

// dotNetRule waits for the configured duration, unless the holder is empty. If a field is missing, it tries to create the
// Lease, which cannot succeed.
func dotNetRule(c *contender, lease object) *request {
	if lacks(lease, "holderIdentity", "acquireTime", "renewTime") {
		return c.creation()
	}
	if holder := holderOf(lease); holder != "" && holder != c.name && time.Since(c.observedAt) < leaseDuration {
		return nil
	}
	return c.put(lease, c.record(lease))
}

// pythonRule is like javaRule, but it also needs a duration and does not count transitions.
func pythonRule(c *contender, lease object) *request {
	complete := !lacks(lease, "holderIdentity", "leaseDurationSeconds", "acquireTime", "renewTime")
	if complete && holderOf(lease) != c.name && time.Since(c.observedAt) < leaseDuration {
		return nil
	}
	spec := c.record(lease)
	delete(spec, "leaseTransitions")
	return c.put(lease, spec)
}

// kubeLeaderElectionRule sends unconditional patches. It waits for the end of the Lease, even if there is no holder.
func kubeLeaderElectionRule(c *contender, lease object) *request {
	switch {
	case holderOf(lease) == c.name:
		return c.patch(c.name, object{"spec": object{"renewTime": microNow(), "leaseDurationSeconds": leaseDuration.Seconds()}})
	case time.Now().After(endOf(lease)):
		return c.patch(c.name, object{"spec": c.record(lease)})
	}
	return nil
}

// kubeLeaseManagerRule sends conditional patches. It first releases a Lease that has ended, and then takes it.
func kubeLeaseManagerRule(c *contender, lease object) *request {
	var spec object
	switch ended := time.Now().After(endOf(lease)); {
	case holderOf(lease) == c.name && !ended:
		spec = object{"renewTime": microNow(), "leaseDurationSeconds": leaseDuration.Seconds()}
	case lacks(lease, "holderIdentity"):
		spec = c.record(lease)
	case ended:
		spec = object{"holderIdentity": nil, "leaseDurationSeconds": nil, "acquireTime": nil, "renewTime": nil}
	default:
		return nil
	}
	version := object{"resourceVersion": at(lease, "metadata", "resourceVersion")}
	return c.patch("kube-lease-manager-"+c.name, object{"metadata": version, "spec": spec})
}

// readModifyWriteRule changes only the holder and the time, so it inherits the duration.
func readModifyWriteRule(c *contender, lease object) *request {
	if holder := holderOf(lease); holder != "" && holder != c.name && time.Now().Before(endOf(lease)) {
		return nil
	}
	spec := maps.Clone(lease["spec"].(object))
	spec["holderIdentity"], spec["renewTime"] = c.name, microNow()
	return c.put(lease, spec)
}

// impatientRule never waits. Only this server keeps it from taking a held Lease.
func impatientRule(c *contender, lease object) *request { return c.put(lease, c.record(lease)) }

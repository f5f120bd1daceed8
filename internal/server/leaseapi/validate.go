package leaseapi

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/text/lazy"
)

const (
	maxName       = 253
	maxLabelPart  = 63
	maxSeconds    = int32(core.MaxTTL / time.Second)
	nameRule      = "use at most 253 lowercase letters, digits, dashes and dots, with a letter or digit at both ends of each part"
	labelPartRule = "at most 63 letters, digits, dashes, underscores and dots, with a letter or digit at both ends"
)

var (
	dnsLabel  = lazy.Regexp(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`)
	labelPart = lazy.Regexp(`^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$`)
)

func isSubdomain(s string) bool {
	return len(s) <= maxName && !slices.ContainsFunc(strings.Split(s, "."), func(part string) bool { return !dnsLabel().MatchString(part) })
}

func isLabelValue(s string) bool {
	return s == "" || len(s) <= maxLabelPart && labelPart().MatchString(s)
}

// isQualifiedName reports whether s is a name with an optional DNS prefix, such as example.com/team.
func isQualifiedName(s string) bool {
	if prefix, name, found := strings.Cut(s, "/"); found {
		return isSubdomain(prefix) && name != "" && isLabelValue(name)
	}
	return s != "" && isLabelValue(s)
}

// validate checks the result of a write. old is nil for a new Lease. The name of an existing Lease is not checked,
// because its scope may have been declared with any id.
func validate(l, old *lease) error {
	var p problems
	m := &l.Metadata
	switch {
	case old != nil:
		p.checkUpdate(m, &old.Metadata)
	case m.Name == "":
		p.add("Required", "metadata.name", "set name or generateName")
	case !isSubdomain(m.Name):
		p.add("Invalid", "metadata.name", "invalid name %.80q; %s", m.Name, nameRule)
	}
	for _, key := range slices.Sorted(maps.Keys(m.Labels)) {
		p.checkQualifiedName("metadata.labels", key)
		if !isLabelValue(m.Labels[key]) {
			p.add("Invalid", "metadata.labels", "invalid value %.80q; use %s", m.Labels[key], labelPartRule)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(m.Annotations)) {
		p.checkQualifiedName("metadata.annotations", strings.ToLower(key))
	}
	for _, name := range m.Finalizers {
		p.checkQualifiedName("metadata.finalizers", name)
	}
	if n := max(len(m.Finalizers), len(m.OwnerReferences)); n > maxListItems {
		p.add("TooMany", "metadata", "%d finalizers or owner references; at most %d of each are allowed", n, maxListItems)
	}
	p.checkOwners(m.OwnerReferences)
	p.checkSpec(&l.Spec)
	return p.status(group, "Lease", m.Name)
}

func (p *problems) checkQualifiedName(field, name string) {
	if !isQualifiedName(name) {
		p.add("Invalid", field, "invalid name %.80q; use an optional DNS prefix and slash, then %s", name, labelPartRule)
	}
}

func (p *problems) checkUpdate(m, old *objectMeta) {
	if m.UID != old.UID {
		p.add("Invalid", "metadata.uid", "field is immutable")
	}
	if !m.DeletionTimestamp.Equal(old.DeletionTimestamp) {
		p.add("Invalid", "metadata.deletionTimestamp", "field is immutable")
	}
	if !old.DeletionTimestamp.IsZero() && slices.ContainsFunc(m.Finalizers, func(f string) bool { return !slices.Contains(old.Finalizers, f) }) {
		p.add("Forbidden", "metadata.finalizers", "finalizers cannot be added while the Lease is being deleted")
	}
}

func (p *problems) checkOwners(owners []ownerReference) {
	controllers := 0
	for _, o := range owners {
		if o.APIVersion == "" || o.Kind == "" || o.Name == "" || o.UID == "" {
			p.add("Required", "metadata.ownerReferences", "every owner must have apiVersion, kind, name and uid")
		}
		if orZero(o.Controller) {
			controllers++
		}
	}
	if controllers > 1 {
		p.add("Invalid", "metadata.ownerReferences", "%d owners are controllers; at most one is allowed", controllers)
	}
}

func (p *problems) checkSpec(s *leaseSpec) {
	switch {
	case s.LeaseDurationSeconds != nil && s.seconds() <= 0:
		p.add("Invalid", "spec.leaseDurationSeconds", "invalid value %d; must be greater than 0", s.seconds())
	case s.holder() != "" && s.seconds() > maxSeconds:
		p.add("Invalid", "spec.leaseDurationSeconds", "invalid value %d; a Lease can be held for at most %d seconds at a time", s.seconds(), maxSeconds)
	}
	if n := orZero(s.LeaseTransitions); n < 0 {
		p.add("Invalid", "spec.leaseTransitions", "invalid value %d; must not be negative", n)
	}
	if err := core.CheckText("", s.holder(), core.MaxLabelValue); err != nil {
		p.add("Invalid", "spec.holderIdentity", "%s", core.AsRefusal(err).Message)
	}
}

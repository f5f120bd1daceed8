package leaseapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

const (
	// FenceAnnotation is the annotation that has the fencing token of a Lease's holder.
	FenceAnnotation = "leadership/fence"

	scopePrefix, scopeKind = "lease/", "lease"
)

// scopeOf returns the scope of a Lease. A name that is too long for a scope id is shortened and given a hash. The
// underscore keeps the result apart from all valid names.
func scopeOf(namespace, name string) string {
	if len(name) > core.MaxScopeSegment {
		sum := sha256.Sum256([]byte(name))
		name = fmt.Sprintf("%s_%x", name[:30], sum[:16])
	}
	return scopePrefix + namespace + "/" + name
}

func splitScope(scope string) (namespace, name string) {
	namespace, name, _ = strings.Cut(strings.TrimPrefix(scope, scopePrefix), "/")
	return namespace, name
}

// current is a Lease in this node's copy of the registry.
type current struct {
	scope   string
	state   *logpb.Lease // nil if the Lease does not exist
	status  registry.ScopeStatus
	session registry.SessionStatus // of the holder
	// lease is the object without resourceVersion and fence, or nil. If lapsed is set, the holder that was written
	// last has lost the Lease without releasing it.
	lease  *lease
	lapsed bool
}

func (c *current) held() bool { return c.state.GetHolder() != nil }

// named returns the holder that the Lease names, whose session may have ended, or nil. Its member is empty if it is unknown.
func (c *current) named() *logpb.Lease_Holder {
	if !c.lapsed {
		return c.state.GetHolder()
	}
	if all := c.state.Holders; len(all) > 0 && all[len(all)-1].Identity == c.lease.Spec.holder() {
		return all[len(all)-1]
	}
	return &logpb.Lease_Holder{Identity: c.lease.Spec.holder()}
}

func (c *current) namesElector() bool { return c.state.Elector || c.lapsed }

// fence returns the fence of the holder that the Lease names, or 0.
func (c *current) fence() uint64 {
	if c.lapsed {
		return c.state.FormerFence
	}
	return c.state.GetFence()
}

// selector describes the scope for checking grants. An administrator may have declared it with another kind.
func (c *current) selector() *logpb.Selector {
	return &logpb.Selector{Id: c.scope, Kind: cmp.Or(c.status.Spec.GetKind(), scopeKind)}
}

// look reads a Lease by its name.
func (s *Server) look(namespace, name string) (*current, error) {
	c := &current{scope: scopeOf(namespace, name)}
	if err := s.read(func(g *registry.Registry) { c.state = g.Lease(c.scope); c.readScope(g) }); err != nil {
		return nil, err
	}
	if c.state == nil {
		return c, nil
	}
	if err := c.decode(); err != nil {
		return nil, err
	}
	if c.lease.Metadata.Name != name { // the request has the shortened form of a long name
		return nil, notFound(name)
	}
	return c, nil
}

// show returns the object that clients see for a present or past state of a Lease.
func (s *Server) show(scope string, state *logpb.Lease) (*lease, error) {
	c := &current{scope: scope, state: state}
	if len(state.Object) == 0 || state.Holder != nil && !state.Elector {
		if err := s.read(c.readScope); err != nil {
			return nil, err
		}
	}
	if err := c.decode(); err != nil {
		return nil, err
	}
	return c.shown(), nil
}

func (c *current) readScope(g *registry.Registry) {
	c.status, _ = g.Scope(c.scope)
	c.session, _ = g.Session(c.status.Leader.Session)
}

// decode sets c.lease to the stored object. Electors time a Lease from its last change, and write back what they have
// read, so the spec stays as it was written even after an expiry. Only a holder that does not write needs one made up.
func (c *current) decode() error {
	written, since := len(c.state.Object) > 0, time.Unix(0, c.state.SinceWallNs)
	if c.lease = (&lease{}); !written {
		c.lease = c.unwritten(since)
	} else if err := json.Unmarshal(c.state.Object, c.lease); err != nil {
		return fmt.Errorf("decode the Lease of scope %q: %w", c.scope, err)
	}
	spec := &c.lease.Spec
	switch {
	case c.held() && (!written || !c.state.Elector || spec.holder() != c.state.Holder.Identity):
		// This holder renews its session without writing the Lease, so the Lease was renewed just now.
		*spec = leaseSpec{HolderIdentity: &c.state.Holder.Identity, LeaseDurationSeconds: new(max(1, int32(c.state.TtlNs/int64(time.Second)))),
			AcquireTime: micro(since), RenewTime: micro(time.Now()), LeaseTransitions: new(int32(c.status.Term))}
	case !c.held() && spec.holder() != "":
		c.lapsed = true
	}
	return nil
}

// unwritten returns the Lease of a scope that was declared through another API, or before protocol 4. In the latter
// case, labels store its metadata and duration.
func (c *current) unwritten(since time.Time) *lease {
	l, labels := &lease{Kind: "Lease", APIVersion: apiVersion}, c.status.Spec.GetLabels()
	seconds, _ := strconv.ParseInt(labels["leaseDurationSeconds"], 10, 32) // 0 if there is none
	if c.held() {
		labels = c.session.Labels
	}
	if json.Unmarshal(metadataInLabels(labels), &l.Metadata) != nil {
		l.Metadata = objectMeta{}
	}
	l.Metadata.Namespace, l.Metadata.Name = splitScope(c.scope)
	l.Metadata.UID, l.Metadata.CreationTimestamp = uidFrom(c.scope), since.UTC().Truncate(time.Second)
	seconds, renewed := freeSpec(seconds, since)
	l.Spec = leaseSpec{HolderIdentity: new(""), LeaseDurationSeconds: new(int32(seconds)), AcquireTime: micro(renewed),
		RenewTime: micro(renewed), LeaseTransitions: new(int32(c.status.Term))}
	return l
}

// freeSpec returns the duration and the renewal time to show for a Lease without a stored spec that has been free since
// a time. created is the duration with which it was created, or 0. The duration must be fit to hold the Lease with, because
// electors may write it back. The renewal is so old that the Lease has expired, because some electors ignore the holder.
func freeSpec(created int64, since time.Time) (seconds int64, renewed time.Time) {
	seconds = cmp.Or(max(0, created), defaultSeconds)
	return seconds, since.Add(-time.Duration(seconds) * time.Second)
}

// metadataLabel, followed by 0, 1, 2 and so on, names the labels that store the metadata of a Lease before protocol 4,
// as base64 of its JSON.
const metadataLabel = "metadata."

// metadataInLabels returns the JSON that the labels named by [metadataLabel] store, or nil.
func metadataInLabels(labels map[string]string) []byte {
	var text strings.Builder
	for i := 0; labels[metadataLabel+strconv.Itoa(i)] != ""; i++ {
		text.WriteString(labels[metadataLabel+strconv.Itoa(i)])
	}
	data, err := base64.RawStdEncoding.DecodeString(text.String())
	if err != nil {
		return nil // another kind of member uses these label names
	}
	return data
}

// uidFrom derives a UUID from a text.
func uidFrom(text string) string {
	b := sha256.Sum256([]byte(text))
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

// shown returns the object that clients see.
func (c *current) shown() *lease { return withServerFields(c.lease, c.state.Version, c.fence()) }

// withServerFields returns a copy of a Lease with its resourceVersion and fence. Each is empty if it is 0.
func withServerFields(l *lease, version, fence uint64) *lease {
	l = l.clone()
	if l.Metadata.Annotations == nil {
		l.Metadata.Annotations = map[string]string{}
	}
	l.Metadata.ResourceVersion, l.Metadata.Annotations[FenceAnnotation] = formatNumber(version), formatNumber(fence)
	return l
}

func formatNumber(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

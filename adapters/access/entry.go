package access

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
)

// Entry gives roles and grants to certificates, on top of what their SPIFFE id says.
type Entry struct {
	// Match is spiffe://CLUSTER/member/NAME or spiffe://CLUSTER/client/ROLE, where *
	// at the end stands for any rest; or subject: and the whole subject, as RFC 2253
	// writes it, of a certificate that has no SPIFFE id: subject:CN=billing,O=Example.
	Match string `yaml:"match"`
	Roles []Role `yaml:"roles"`
	// Member is the id that RoleMember acts as. A member's own certificate names it.
	Member string `yaml:"member"`
	// Grants are what the member may stand for, with MaxPriority at most.
	Grants      []Grant `yaml:"scopes"`
	MaxPriority int32   `yaml:"maxPriority"`
}

// MaxEntries and MaxEntryGrants bound the entries, and the grants of one.
const (
	MaxEntries     = 1024
	MaxEntryGrants = 64
)

const (
	spiffeScheme  = "spiffe://"
	subjectPrefix = "subject:"
)

// subject is what stands behind subjectPrefix, spiffe what does behind the cluster.
var (
	subject = regexp.MustCompile(`^subject:[A-Za-z0-9.]+=.+$`)
	spiffe  = regexp.MustCompile(`^/(member|client)/([A-Za-z0-9._-]+\*?|\*)$`)
)

// Check says why an entry matches nothing, or gives what cannot be used.
func (e Entry) Check(cluster string) error {
	path, isURI := strings.CutPrefix(e.Match, spiffeScheme+cluster)
	isURI = isURI && spiffe.MatchString(path)
	ownName, acts := strings.HasPrefix(path, "/member/"), slices.Contains(e.Roles, RoleMember)
	switch {
	case e.Match == "":
		return fmt.Errorf("match: is missing; write %s%s/member/NAME, or subject:CN=NAME", spiffeScheme, cluster)
	case !isURI && !subject.MatchString(e.Match):
		return fmt.Errorf("match: %q matches nothing in this cluster; write %s%s/member/NAME or .../client/ROLE, either with * at the end, or subject:CN=NAME, or correct clusterId", clip(e.Match), spiffeScheme, cluster)
	case ownName && e.Member != "":
		return errors.New("member: must not be set, because the certificate names the member; remove it")
	case len(e.Roles) == 0 && len(e.Grants) == 0:
		return errors.New("gives nothing; add roles or scopes")
	case !ownName && acts && e.Member == "":
		return errors.New("member: is missing; name the member that these certificates act as")
	case !ownName && !acts && (e.Member != "" || len(e.Grants) > 0):
		return fmt.Errorf("roles: member and scopes require the role %s; add the role, or remove them", RoleMember)
	case len(e.Grants) > MaxEntryGrants:
		return fmt.Errorf("scopes: %d entries; at most %d are allowed", len(e.Grants), MaxEntryGrants)
	case e.MaxPriority > core.MaxPriority || e.MaxPriority < -core.MaxPriority:
		return fmt.Errorf("maxPriority: %d is out of bounds; use a value from %d to %d", e.MaxPriority, -core.MaxPriority, core.MaxPriority)
	}
	for _, r := range e.Roles {
		if roleRank[r] == 0 && r != RoleMember {
			return fmt.Errorf("roles: %q is unknown; one of mesh.read, mesh.operate, mesh.admin, mesh.member", clip(string(r)))
		}
	}
	for i, g := range e.Grants {
		if err := g.check(); err != nil {
			return fmt.Errorf("scopes[%d]: %w", i, err)
		}
	}
	if e.Member != "" {
		return plain(core.CheckMemberID("member", e.Member))
	}
	return nil
}

// matches compares name, as MatchOf writes it, with the entry.
func (e Entry) matches(name string) bool {
	if start, open := strings.CutSuffix(e.Match, "*"); open && strings.HasPrefix(e.Match, spiffeScheme) {
		return strings.HasPrefix(name, start)
	}
	return name == e.Match
}

// MatchOf is what an Entry must have as its Match to mean this certificate alone.
func MatchOf(cert *x509.Certificate) (string, error) {
	name, _, err := nameOf(cert)
	return name, err
}

// nameOf names a certificate by its SPIFFE id, or without one by its subject. Beside an id the
// subject counts for nothing: our authority writes a member's own id there.
func nameOf(cert *x509.Certificate) (string, *transport.Identity, error) {
	if slices.ContainsFunc(cert.URIs, func(u *url.URL) bool { return strings.EqualFold(u.Scheme, "spiffe") }) {
		id, err := transport.IdentityOf(cert)
		return id.URI(), &id, err
	}
	// This is what the authority signed; the fields of a pkix.Name lose repetitions.
	var names pkix.RDNSequence
	if rest, err := asn1.Unmarshal(cert.RawSubject, &names); err != nil || len(rest) > 0 {
		return "", nil, errors.New("the subject of the certificate is malformed")
	}
	return subjectPrefix + names.String(), nil, nil
}

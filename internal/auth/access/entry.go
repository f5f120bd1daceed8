package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
)

// Entry gives roles and grants to a name, on top of what a certificate of the cluster says itself.
type Entry struct {
	// Match is spiffe://CLUSTER/member/NAME or spiffe://CLUSTER/client/ROLE, where *
	// at the end stands for any rest; or subject: and the whole subject, as RFC 2253
	// writes it, of a certificate that has no SPIFFE id: subject:CN=billing,O=Example.
	// It may also be another system's SPIFFE id, dns:NAME for a certificate without one or, for a token, sub:SUBJECT or group:GROUP.
	// In such an id or subject, * stands for one whole segment, or in a subject for a part of one between slashes.
	Match string `yaml:"match"`
	Roles []Role `yaml:"roles"`
	// Member is the id that RoleMember acts as. A member's own certificate names it.
	// If Match has * segments, it is PREFIX.*, and those segments replace the *.
	Member string `yaml:"member"`
	// Grants are what the member may stand for, with MaxPriority at most.
	Grants      []Grant `yaml:"scopes"`
	MaxPriority int32   `yaml:"maxPriority"`
	// From names the [Issuer] whose credentials match. Empty: the cluster's own CAs.
	From string `yaml:"from"`
}

// MaxEntries and MaxEntryGrants bound the entries, and the grants of one.
const (
	MaxEntries     = 1024
	MaxEntryGrants = 64
)

// Check says why an entry matches nothing, or gives what cannot be used.
func (e Entry) Check(cluster string) error {
	if err := e.checkMatch(cluster); err != nil {
		return err
	}
	ownName, acts := e.From == "" && strings.HasPrefix(e.Match, spiffeScheme+cluster+"/member/"), slices.Contains(e.Roles, RoleMember)
	switch {
	case ownName && e.Member != "":
		return errors.New("member: must not be set, because the certificate names the member; remove it")
	case len(e.Roles) == 0 && len(e.Grants) == 0:
		return errors.New("gives nothing; add roles or scopes")
	case !ownName && acts && e.Member == "":
		return errors.New("member: is missing; name the member that these callers act as")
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
	return e.checkMember()
}

package access

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Caller is who calls, and what they may do. The zero Caller may do nothing.
type Caller struct {
	// Name is the actor in audit records and logs: printable, at most core.MaxActor
	// bytes.
	Name string
	// Role is RoleRead, RoleOperate, RoleAdmin, or empty.
	Role Role
	// Member is the id of the member that the caller may act as. Empty: none.
	Member string
	// Grants are what that member may stand for.
	Grants []Grant
	// Anonymous callers showed no credential.
	Anonymous bool
	// InProcess marks the program that embeds the node. No credential sets it.
	InProcess bool
	// Key is what a Limiter counts by: equal for all calls of one identity.
	Key string
	// Expires is when the credential ends, and with it what rests on it, streams too.
	// Zero: never.
	Expires time.Time

	entry string // how access.grants names the caller, if all its rights come from there
	note  string // see identity.note
}

// MayRead allows reading and subscribing, the audit included.
func (c Caller) MayRead() error {
	if c.Member != "" {
		return nil
	}
	return c.may(RoleRead)
}

// MayOperate allows moving leadership away from members and back.
func (c Caller) MayOperate() error { return c.may(RoleOperate) }

// MayAdmin allows changing which scopes there are.
func (c Caller) MayAdmin() error { return c.may(RoleAdmin) }

func (c Caller) may(want Role) error {
	if c.Role.Includes(want) {
		return nil
	}
	if c.entry != "" {
		return c.denied(string(want), fmt.Sprintf("%sadd {%s, roles: [%s]} to access.grants", c.note, c.entry, want))
	}
	if strings.HasPrefix(c.Name, "bearer/") && c.Role == "" && c.Member == "" {
		return c.denied(string(want), "put the role into the token's roles claim, or list its issuer in access.issuers and its subject in access.grants")
	}
	return c.denied(string(want), "")
}

// MayBeMember allows the calls of members.
func (c Caller) MayBeMember() error {
	if c.Member != "" {
		return nil
	}
	remedy := "use one that has the role mesh.member"
	if c.entry != "" {
		remedy = fmt.Sprintf("add {%s, roles: [mesh.member], member: NAME, scopes: [SCOPE]} to access.grants", c.entry)
	}
	return &Denied{Unauthenticated: c.Name == "" || c.Anonymous, Want: string(RoleMember), Have: string(c.Role),
		Message: "only members may make this call, and this credential names no member; " + remedy}
}

// MayActAs allows sessions, stands and resignations of that member.
func (c Caller) MayActAs(member string) error {
	if c.Member != "" && c.Member == member {
		return nil
	}
	return c.denied(string(RoleMember)+" for "+clip(member), "a member acts only as itself")
}

func (c Caller) denied(want, reason string) *Denied {
	d := &Denied{Unauthenticated: c.Anonymous || c.Name == "", Want: want, Have: c.have()}
	name := cmp.Or(c.Name, "nobody")
	d.Message = fmt.Sprintf("%s has %s, but this call needs %s", name, d.Have, want)
	if purpose, ok := strings.CutPrefix(want, "a grant "); ok && c.Member != "" { // the caller's roles are not the problem
		d.Message = name + " has no grant " + purpose
	}
	if reason != "" {
		d.Message += ": " + reason
	}
	return d
}

// have says what the caller may, in words.
func (c Caller) have() string {
	var all []string
	if c.Role != "" {
		all = append(all, string(c.Role))
	}
	if c.Member != "" {
		all = append(all, fmt.Sprintf("%s for %s with %d grants", RoleMember, clip(c.Member), len(c.Grants)))
	}
	return cmp.Or(strings.Join(all, " and "), "no role")
}

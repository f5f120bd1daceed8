package config

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// Access settles who may call the public API, and what for.
type Access struct {
	AnonymousRead bool     `yaml:"anonymousRead"`
	Grants        []Entry  `yaml:"grants"`
	Bearer        Bearer   `yaml:"bearer"`
	Issuers       []Issuer `yaml:"issuers"`
}

// Limits bound what callers can take from this node. What goes beyond is refused.
type Limits struct {
	Connections           int           `yaml:"connections" in:"1 to 100000"`                     // of each listener at once, by callers who proved who they are
	ConnectionsPerAddress int           `yaml:"connectionsPerAddress" in:"1 to 100000"`           // of those, from one address
	StreamsPerCaller      int           `yaml:"streamsPerCaller" in:"1 to 10000" reload:"yes"`    // at once, HTTP and gRPC together
	RequestsPerSecond     int           `yaml:"requestsPerSecond" in:"1 to 1000000" reload:"yes"` // of one caller, in the long run
	Burst                 int           `yaml:"burst" in:"1 to 1000000" reload:"yes"`             // of one caller, at once
	SessionsPerMember     int           `yaml:"sessionsPerMember" in:"1 to 9950" reload:"yes"`    // of one member at once
	HandshakeTimeout      time.Duration `yaml:"handshakeTimeout" in:"100ms to 1m"`                // from the connection to the first call
	RequestBytes          int           `yaml:"requestBytes" in:"1024 to 1048576"`                // of one request or message
	ScopesPerMember       int           `yaml:"scopesPerMember" in:"1 to 75000" reload:"yes"`     // that one member has declared and that still exist
	MemberFactor          int           `yaml:"memberFactor" in:"0 to 1000" reload:"yes"`         // multiplies a member's limits per caller; 0 counts as 1

	// MemberRequestsPerSecond is the sustained rate of one member; 0 means RequestsPerSecond times MemberFactor. [Default]
	// leaves it at 0, so that a program which sets RequestsPerSecond still limits its members.
	MemberRequestsPerSecond int `yaml:"memberRequestsPerSecond" in:"0 to 1000000" reload:"yes"`
}

// defaultMemberRate allows 4,000 jobs a second, of five requests each.
const defaultMemberRate = 20_000

// deriveMemberRate gives members a rate of their own, unless the operator has chosen their rate in any way.
func (c *Config) deriveMemberRate() {
	if !c.written("limits.memberRequestsPerSecond") && !c.written("limits.requestsPerSecond") && !c.written("limits.burst") &&
		!c.written("limits.memberFactor") {
		c.Limits.MemberRequestsPerSecond = defaultMemberRate
	}
}

// sessionsPerFactor is how many of a member's processes fit into the default limits of one caller.
const sessionsPerFactor = 64

// deriveMemberFactor lets a member's limits grow with its sessions, unless the operator has chosen those limits.
func (c *Config) deriveMemberFactor() {
	switch {
	case c.written("limits.memberFactor"):
	case c.written("limits.streamsPerCaller") || c.written("limits.requestsPerSecond") || c.written("limits.burst"):
		c.Limits.MemberFactor = 1
	default:
		c.Limits.MemberFactor = 1 + (min(max(c.Limits.SessionsPerMember, 1), core.MaxSessions)-1)/sessionsPerFactor
	}
}

// Tokens settle the signing of leadership tokens.
type Tokens struct {
	Keys     string        `yaml:"keys" file:"yes"` // empty: tokens are not signed
	Lifetime time.Duration `yaml:"lifetime" in:"1m to 24h"`
}

func (a *Access) judge(j judge, cluster string) {
	j.check("bearer", a.Bearer.Check())
	if j.refuseIf(len(a.Grants) > access.MaxEntries, "grants", "has %d entries; the limit is %d", len(a.Grants), access.MaxEntries) ||
		j.refuseIf(len(a.Issuers) > access.MaxIssuers, "issuers", "has %d entries; the limit is %d", len(a.Issuers), access.MaxIssuers) {
		return
	}
	valid := true
	for i, issuer := range a.Issuers {
		valid = j.check(fmt.Sprintf("issuers[%d]", i), issuer.Check(a.Issuers[:i])) && valid
	}
	for i, g := range a.Grants {
		valid = j.check(fmt.Sprintf("grants[%d]", i), g.Check(cluster)) && valid
	}
	if !valid {
		return
	}
	for i, g := range a.Grants {
		j.check(fmt.Sprintf("grants[%d]", i), g.CheckAmong(a.Grants, a.Issuers))
	}
}

func (a *Access) warn(j judge, cluster string) {
	for i, g := range a.Grants {
		for _, warning := range g.Warnings(cluster, a.Grants) {
			j.check(fmt.Sprintf("grants[%d]", i), warning)
		}
	}
}

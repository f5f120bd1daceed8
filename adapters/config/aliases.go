package config

import (
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/gossip"
)

// These aliases let a program set access rules and gossip in code. go doc does not show the fields of an alias, so the comments do.

// Entry is an item of the setting access.grants. It gives roles and grants to the callers that it matches.
//
//	Match       string
//	From        string  // the Name of an [Issuer]; empty: the cluster's own CAs
//	Roles       []Role
//	Member      string
//	Grants      []Grant // the setting scopes
//	MaxPriority int32
type Entry = access.Entry

// Grant lets a member campaign for the scopes that meet all of its conditions.
//
//	ID        string // an id, PREFIX/* or *
//	Kind      string
//	Namespace string
//	Labels    map[string]string
//	Assigns   []string // the scopes that the member may place
type Grant = access.Grant

// Role is a string that says what a caller may do: "mesh.read", "mesh.operate", "mesh.admin" or "mesh.member".
type Role = access.Role

// Bearer is the setting access.bearer, which says which JSON Web Tokens a node accepts. Its fields are the strings JWKS, CA, Issuer
// and Audience.
type Bearer = access.Bearer

// Issuer is an item of the setting access.issuers: another system's CA or token issuer. Its fields are the strings Name, CA, Issuer,
// Audience, JWKS, JWKSCA, JWKSTokenFile, GroupsClaim and TrustDomain, and the bool IssuerFromToken.
type Issuer = access.Issuer

// Gossip holds the settings under mesh.gossip. [Default] fills in their defaults.
//
//	Enabled, Plaintext                                 bool
//	Listen, Advertise, KeyFile                         string
//	Seeds                                              []string
//	Interval, ProbeInterval, ProbeTimeout, WatchPeriod time.Duration
//	Fanout, Suspicion, WatchMisses                     int
//	Role, Region                                       string
//	MeshVersion, MinMeshVersion, MaxMeshVersion        string
//	Labels                                             map[string]string
type Gossip = gossip.Settings

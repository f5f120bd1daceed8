package config

import (
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/gossip"
)

// These types let a program set access rules and gossip in code. Their fields are the settings in
// docs/reference/configuration.md, with a capital letter.
type (
	// Entry gives roles and grants to the callers that it matches. Its field Grants is the setting scopes.
	Entry = access.Entry
	// Grant lets a member campaign for the scopes that meet all of its conditions.
	Grant = access.Grant
	// Role says what a caller may do: "mesh.read", "mesh.operate", "mesh.admin" or "mesh.member".
	Role = access.Role
	// Bearer says which JSON Web Tokens a node accepts.
	Bearer = access.Bearer
	// Issuer is another system's CA or token issuer.
	Issuer = access.Issuer
	// Gossip holds the settings under mesh.gossip.
	Gossip = gossip.Settings
)

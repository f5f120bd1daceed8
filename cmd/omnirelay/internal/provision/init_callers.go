package provision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// initCaller is a program that init issues a certificate for.
type initCaller struct {
	transport.Identity
	grant string // in YAML; empty: it leads nothing
}

// initClients are the certificates of a cluster file, by purpose.
type initClients = map[string]*client.ClusterClient

// callers returns the programs that --member and --sharded ask for.
func (c *Init) callers() (all []initCaller, _ error) {
	member := func(id string) transport.Identity { return transport.Identity{Kind: transport.KindMember, Name: id} }
	for _, id := range c.Members {
		if err := cmp.Or(core.CheckMemberID("--member", id), core.ParseScopeID(id)); err != nil {
			return nil, fmt.Errorf("--member %q must be valid as a member id and as the first part of a scope id: %w", id, err)
		}
		all = append(all, initCaller{Identity: member(id), grant: fmt.Sprintf("%q", id+"/*")})
	}
	for _, name := range c.Services() {
		leads, shards := c.CoordinatorScope(name), fmt.Sprintf("%q", "shard/"+name+"/*")
		if err := cmp.Or(core.CheckMemberID("--sharded", name+"-coordinator"), core.ParseScopeID("shard/"+name+"/0000"), core.ParseScopeID(leads)); err != nil {
			return nil, fmt.Errorf("--sharded %q must be valid at the start of a member id and as a part of a scope id: %w", name, err)
		}
		all = append(all,
			initCaller{member(name + "-coordinator"), fmt.Sprintf("{id: %s, assigns: [%s]}", leads, shards)},
			initCaller{member(name + "-worker"), shards},
			initCaller{transport.Identity{Kind: transport.KindClient, Name: name + "-client", Role: transport.RoleRead}, ""},
		)
	}
	return all, nil
}

// Services returns the distinct names of --sharded, in order.
func (c *Init) Services() (names []string) {
	for _, name := range c.Sharded {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// CoordinatorScope returns the scope that a service's coordinator leads. If services shared one, only one would be coordinated.
func (c *Init) CoordinatorScope(service string) string {
	if service == c.Services()[0] {
		return core.GlobalControl
	}
	return service + "/coordinator"
}

// clusterFiles returns the certificates of each cluster file, by file name.
func (c *Init) clusterFiles(callers []initCaller) map[string]initClients {
	files := map[string]initClients{client.ClusterFile: {"admin": initPair("admin")}}
	if len(c.Members) > 0 {
		files[client.ClusterFile]["member"] = initPair(c.Members[0])
	}
	for _, caller := range callers {
		name := caller.Name + ".json"
		if strings.EqualFold(name, client.ClusterFile) {
			name = "member@" + name // no member id contains @
		}
		// The SDK presents the certificate "member", also to watch, and omnirelay reads with "read".
		files[name] = initClients{"member": initPair(caller.Name), "read": initPair(caller.Name)}
	}
	return files
}

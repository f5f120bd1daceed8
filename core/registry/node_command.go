package registry

import (
	"cmp"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Validation of commands about nodes, as far as it does not depend on the registry's state.

// completeNode derives a new node's id from its name.
func completeNode(n *logpb.Node) {
	if n != nil && n.Id == 0 {
		n.Id = uint64(NodeIDOf(n.Name))
	}
}

func validateNode(field string, n *logpb.Node) error {
	if n == nil {
		return core.Invalid(field, "missing; give the node's name and addresses")
	}
	if err := checkNodeName(field+".name", n.Name); err != nil {
		return err
	}
	if n.Id == 0 {
		return core.Invalid(field+".id", "must not be 0")
	}
	if n.PeerAddress == "" {
		return core.Invalid(field+".peerAddress", "empty; write host:port of its peer listener")
	}
	return checkNodeAddresses(field, n)
}

// checkNodeAddresses accepts empty addresses: they are unknown.
func checkNodeAddresses(field string, n *logpb.Node) error {
	return cmp.Or(
		CheckAddress(field+".peerAddress", n.PeerAddress),
		CheckAddress(field+".httpAddress", n.HttpAddress),
		CheckAddress(field+".grpcAddress", n.GrpcAddress),
	)
}

// checkNodeName accepts names that a certificate can contain.
func checkNodeName(field, name string) error {
	edge := func(b byte) bool {
		return b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z' || b >= '0' && b <= '9'
	}
	good := name != "" && len(name) <= core.MaxNodeName && edge(name[0]) && edge(name[len(name)-1])
	for i := 0; good && i < len(name); i++ {
		good = edge(name[i]) || name[i] == '.' || name[i] == '-'
	}
	if !good {
		return core.Invalid(field, "%.80q is not a valid node name; want 1 to %d letters, digits, dots and dashes, as in a host name", name, core.MaxNodeName)
	}
	return nil
}

// CheckAddress accepts host:port, or an empty address, which means unknown.
func CheckAddress(field, address string) error {
	if address == "" {
		return nil
	}
	colon := strings.LastIndexByte(address, ':')
	good := colon > 0 && core.CheckText(field, address, core.MaxAddress) == nil && !strings.ContainsAny(address, " /@?#")
	if good {
		port, err := core.ParseDecimal(address[colon+1:], 16)
		good = err == nil && port > 0
	}
	if !good {
		return core.Invalid(field, "%.80q is no address; write host:port that others can connect to", address)
	}
	return nil
}

func validateReplace(c *logpb.ReplaceNode) error {
	if err := cmp.Or(checkNodeName("name", c.Name), validateNode("by", c.By)); err != nil {
		return err
	}
	if c.By.Name == c.Name {
		return core.Invalid("by.name", "%q cannot replace itself, because its disk may have lost its votes; choose another name", c.Name)
	}
	return nil
}

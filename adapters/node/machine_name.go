package node

import (
	"os"

	"github.com/omnirelay/leadership/core"
)

// machineVariable names the machine that a node may share with others. It is not a setting, so that the Helm chart can also run
// releases that do not know it. It does not default to the host name, which says nothing in a container, and which the nodes of a
// local cluster share on purpose.
const machineVariable = "LEADERD_MACHINE"

func (n *Node) readMachineName() error {
	if _, onRealMachine := n.env.Machine.(realMachine); onRealMachine {
		n.machineName = os.Getenv(machineVariable)
	}
	return core.CheckText(machineVariable, n.machineName, core.MaxLabelValue)
}

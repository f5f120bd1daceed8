package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/text/printable"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// machineLabel names a node's machine in the session of the node's own member, which every other node knows.
const machineLabel = "leaderd-machine"

// WithMachine returns a copy of the labels for a node's own session that names its machine. It returns them unchanged if the
// machine is unknown, or if they have no room for it.
func WithMachine(labels map[string]string, machine string) map[string]string {
	if machine == "" || len(labels) >= core.MaxLabels {
		return labels
	}
	labelled := map[string]string{machineLabel: machine}
	maps.Copy(labelled, labels)
	return labelled
}

// MachineOf returns the machine that a node's newest session names, or "".
func MachineOf(g *registry.Registry, node string) string {
	for _, id := range slices.Backward(slices.Sorted(slices.Values(g.SessionsOf(node)))) {
		if session, _ := g.Session(id); session.Labels[machineLabel] != "" {
			return session.Labels[machineLabel]
		}
	}
	return ""
}

// noteSharedMachine adds a note if a majority of several Raft voters run on one machine. It is no trouble, because a test cluster
// may have no other machine.
func (v *Verdict) noteSharedMachine(status *controlpb.ReadStatusResponse) {
	if !v.Known || status.GetStore() != "raft" {
		return
	}
	voters := slices.DeleteFunc(slices.Clone(status.GetNodes()), func(n *controlpb.Node) bool { return n.GetStage() != "voter" })
	for _, together := range groupBy(voters, (*controlpb.Node).GetMachine) {
		if machine := together[0].GetMachine(); machine != "" && len(together) > max(1, len(voters)/2) {
			v.Notes = append(v.Notes, fmt.Sprintf("%d of the %d voters (%s) share the machine %s, so the cluster stops if it fails; run them on separate machines",
				len(together), len(voters), strings.Join(each(together, (*controlpb.Node).GetName), ", "), shellword.Prose(printable.Text(machine))))
		}
	}
}

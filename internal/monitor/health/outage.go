package health

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/text/shellword"
)

// doubt returns why a node is not ready. A node without a code, or with an unknown one, gets the general advice.
func (v *View) doubt() log.DoubtCode { return log.DoubtCode(v.Status.GetStaleCode()) }

func (v *View) damaged() bool { return v.doubt() == log.LogDamaged }

// unwritable reports whether the view is that of a copy in direct mode whose store answers only reads.
func (v *View) unwritable() bool {
	return v.Status.GetClusterId() == core.DirectCluster && v.doubt() == log.StoreRefusesWrites
}

const noElections = "there are no elections, and leaders stop when their leases expire"

// Majority explains why too few nodes are available for the cluster to work. It returns nil if enough nodes are
// available, or if the answers do not show otherwise.
func (a Advisor) Majority(views []View) *Trouble {
	best := Freshest(views)
	if best == nil {
		return a.noAnswer(views)
	}
	if best.GetStore() != "raft" || slices.ContainsFunc(views, knowsRegistrar) {
		return nil
	}
	var voters int
	var sound, damaged, hidden []string // hidden nodes may be running where this machine cannot reach them
	for _, n := range best.GetNodes() {
		if n.GetStage() != "voter" {
			continue
		}
		voters++
		switch v := find(views, n.GetName()); {
		case v == nil || v.Status == nil && (v.Discovered || v.Refused || v.Distrust != ""):
			hidden = append(hidden, n.GetName())
		case v.damaged():
			damaged = append(damaged, n.GetName())
		case v.Status != nil:
			sound = append(sound, n.GetName())
		}
	}
	missing := voters/2 + 1 - len(sound)
	switch {
	case voters == 0 || missing <= 0:
		return nil
	case voters-len(damaged) <= voters/2:
		return new(NoRegistrar.trouble(fmt.Sprintf("the log is damaged on %s, so only %d of %d nodes can vote, which is not a majority: %s", list(damaged), voters-len(damaged), voters, noElections),
			"rebuild the cluster with `leaderd backup` on an undamaged node, if there is one, and `leaderd restore`; see docs/runbooks/node-damaged.md"))
	case len(hidden) >= missing:
		// One node that is cut off must not page.
		return new(NodeNotReady.trouble(fmt.Sprintf("no registrar is known to %s, and the state of %s is unknown from here: either the cluster has lost its majority, or it is working without %[1]s", list(append(sound, damaged...)), list(hidden)),
			"check "+list(hidden)+" from a machine that can reach every node before you change anything", append(sound, damaged...)...))
	case len(damaged) > 0:
		return new(NoRegistrar.trouble(fmt.Sprintf("the log is damaged on %s, and only %d of %d nodes both answer and can vote, which is not a majority: %s", list(damaged), len(sound), voters, noElections),
			fmt.Sprintf("start %d more; a damaged log is then repaired automatically", missing)))
	}
	return new(NoRegistrar.trouble(fmt.Sprintf("only %d of %d nodes answer, which is not a majority: %s", len(sound), voters, noElections),
		fmt.Sprintf("start %d more; if one exits with code 3, see docs/runbooks/node-halted.md; only if their disks are lost, "+
			"recover the cluster with `leaderd backup` and `leaderd restore`, from a node that took part in every earlier restore", missing)))
}

// knowsRegistrar reports whether a node follows a registrar, which proves that a majority is connected.
func knowsRegistrar(v View) bool {
	for _, n := range v.Status.GetNodes() {
		if n.GetRegistrar() {
			return true
		}
	}
	return v.ready()
}

func (a Advisor) noAnswer(views []View) *Trouble {
	if a.OneNode || slices.ContainsFunc(views, func(v View) bool { return v.Refused || v.Distrust != "" }) {
		return nil
	}
	args := []string{"status"}
	for _, file := range a.Configs {
		args = append(args, "--config", file)
	}
	if len(a.Configs) == 0 {
		args = append(args, "--config", "FILE")
	}
	todo := "start the nodes; `" + shellword.Sibling(os.Args[0], "leaderd", args) + "` shows the last state on their disks"
	if a.ClusterFile != "" {
		todo = "if " + a.ClusterFile + " is the wrong cluster file, pass --cluster; otherwise " + todo
	}
	return new(ClusterDown.trouble("no node answers", todo))
}

// storeTroubles lists what the nodes report about their external store, once for each distinct reason.
func storeTroubles(views []View) (all []Trouble) {
	blaming := slices.DeleteFunc(slices.Clone(views), func(v View) bool { return !v.doubt().BlamesStore() })
	for _, group := range groupBy(blaming, func(v View) string { return v.Status.GetStale() }) {
		first, nodes := group[0], each(group, func(v View) string { return v.Name })
		who, writers := list(nodes), "the nodes"
		if who == first.Status.GetStore() { // a copy in direct mode is named after its store
			who, writers = "this process", "the programs"
		}
		todo := "check that the store is running, has free memory and disk space, and lets " + writers + " write; they then resume automatically"
		if first.doubt() == log.StoreUntrusted {
			todo = "see " + Runbook + "#" + string(StoreUnavailable)
		}
		all = append(all, StoreUnavailable.trouble(fmt.Sprintf("%s cannot use %s: %s", who, first.Status.GetStore(), first.Status.GetStale()), todo, nodes...))
	}
	return all
}

// bootstrapTroubles lists why nodes refuse to bootstrap a cluster, once for each distinct reason.
func bootstrapTroubles(views []View) (all []Trouble) {
	held := slices.DeleteFunc(slices.Clone(views), func(v View) bool { return v.doubt() != log.BootstrapHeld })
	for _, group := range groupBy(held, func(v View) string { return v.Status.GetStale() }) {
		status, nodes := group[0].Status, each(group, func(v View) string { return v.Name })
		all = append(all, NoRegistrar.trouble("on "+list(nodes)+", "+status.GetStale(), BootstrapSteps(status.GetStore()), nodes...))
	}
	return all
}

// BootstrapSteps tells an operator how to start a cluster whose nodes report [log.BootstrapHeld].
func BootstrapSteps(store string) string {
	where := "once"
	if store == "raft" {
		where = "for every node"
	}
	return "to restore a backup, stop the nodes, choose from `leaderd restore --config FILE --list`, run `leaderd restore --config FILE --name NAME` " + where +
		", and start them; to start empty instead, pass --empty in place of --name NAME; for systemd and Helm, see docs/operate/backup.md#restoring"
}

// list joins names as in "a, b and c".
func list(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

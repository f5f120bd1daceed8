package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// State summarizes a [Verdict].
type State string

// The states of a cluster.
const (
	Healthy     State = "healthy"     // there are no troubles
	Degraded    State = "degraded"    // there are troubles, but a node is ready
	Unavailable State = "unavailable" // no node that was asked is ready, or the copy of direct mode is not
)

// Verdict is the health of a cluster.
type Verdict struct {
	Cluster string    `json:"cluster"` // empty if no node answered
	At      time.Time `json:"at"`
	State   State     `json:"state"`
	Nodes   []Node    `json:"nodes"`
	// Known is true if a ready node has answered. Otherwise the state of scopes, jobs and members is unknown.
	Known bool `json:"known"`
	// Sets has the largest outage first.
	Sets []Set `json:"sets,omitempty"`
	// Backup is nil if no ready node reports on backups, as in direct mode.
	Backup *Backup `json:"backup,omitempty"`
	// Troubles lists causes before their consequences.
	Troubles []Trouble `json:"troubles"`
	// Notes say what could not be checked, what operators have changed for the time being, and where voters share a machine.
	// They are not faults of the cluster.
	Notes []string `json:"notes"`
	// Load has one line for each node that has recently had renewals or bulk work.
	Load []string `json:"load,omitempty"`
	// Flags are the quoted [Advisor.Flags], for the commands that the page writes itself.
	Flags string `json:"flags,omitempty"`
}

// Node is the health of one node.
type Node struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	// State is healthy, stale, damaged, unwritable, "no answer", unknown, or "up" for a running node whose status cannot be read from here.
	State string `json:"state"`
	// Stage is learner, voter or leaving, followed by ", registrar" for that node.
	Stage    string    `json:"stage"`
	Revision uint64    `json:"revision"`
	Expires  time.Time `json:"certificateExpires,omitzero"`
}

// Advisor adapts the advice to the way in which the cluster was reached. The zero value gives general advice.
type Advisor struct {
	// Command quotes an omnirelay command for the same cluster.
	Command func(args ...string) string
	// Renew says how to replace a certificate file.
	Renew func(file string) string
	// Configs are the nodes' configuration files.
	Configs []string
	// OneNode is true if the survey began at one chosen node, whose silence says nothing about the others.
	OneNode bool
	// OnlyNodes leaves out the troubles of scopes, jobs and members, and the advisory ones, so that they do not hold up
	// a rolling restart.
	OnlyNodes bool
	// ForPrograms gives exact times instead of ages, so that the text of a trouble stays the same while it lasts.
	ForPrograms bool
	// ClusterFile is the file that lists the nodes. If it is set, the advice names it when no node answers.
	ClusterFile string

	// Flags are the flags of omnirelay that select the registry, for the suggested commands. They must hold no password.
	Flags []string
	found findings // during a judgement
}

// Judge returns the verdict on the result of a [Survey]. A node without a view is judged by what the others report.
func (a Advisor) Judge(views []View, now time.Time) *Verdict {
	best := Freshest(views)
	v := &Verdict{Cluster: best.GetClusterId(), At: now, Nodes: []Node{}, Troubles: []Trouble{}, Notes: []string{}, Flags: shellword.Join(a.Flags...)}
	v.Known = best != nil && best.GetStale() == ""
	views = v.withoutRemoved(views, best)
	if !a.OnlyNodes {
		a.found = findingsOf(best, views)
	}
	if t := a.Majority(views); t != nil {
		v.add(*t)
	}
	v.add(storeTroubles(views)...)
	v.add(bootstrapTroubles(views)...)
	v.judgeLoad(views)
	all := slices.Clone(views)
	for _, n := range best.GetNodes() {
		if find(all, n.GetName()) == nil {
			all = append(all, View{Name: n.GetName(), Discovered: true})
		}
	}
	slices.SortStableFunc(all, func(a, b View) int { return cmp.Compare(a.Name, b.Name) })
	// A node without a registrar guesses at the cause. Omit its guess if another node knows the cause.
	explained := len(v.Troubles) > 0 && slices.ContainsFunc(views, func(v View) bool { return v.damaged() || v.doubt().BlamesStore() })
	for _, view := range all {
		row := entry(best, view.Name)
		n := Node{Name: view.Name, Address: view.Address, Stage: row.GetStage(), Revision: view.Status.GetRevision()}
		if row.GetRegistrar() && best.GetStale() == "" {
			n.Stage += ", registrar"
		}
		if view.Status != nil {
			n.State = v.judgeAnswer(view, explained)
		} else {
			n.State = v.judgeSilence(view, views, row.GetStage())
		}
		if c := view.Certificate; c != nil {
			n.Expires = c.NotAfter
		}
		v.Nodes = append(v.Nodes, n)
	}
	v.noteSharedMachine(best)
	a.judgeTrust(v, views)
	if !a.OnlyNodes {
		v.judgeLimits(views)
		a.judgeRegistry(v, best)
	}
	a.judgeCertificates(v, views)
	a.judgeFindings(v)
	if !a.OnlyNodes {
		a.describeBackups(v, views)
	}
	v.noteUncheckedWrites()
	switch {
	case !v.Known:
		v.State = Unavailable
	case len(v.Troubles) > 0:
		v.State = Degraded
	default:
		v.State = Healthy
	}
	return v
}

// judgeRegistry adds the troubles of scopes, jobs and members.
func (a Advisor) judgeRegistry(v *Verdict, best *controlpb.ReadStatusResponse) {
	if v.describeSets(best); !v.Known {
		return
	}
	v.add(a.scopeTroubles(best, v.At)...)
	if wait := best.GetElectionWait().AsDuration(); wait > 0 && v.Cluster == core.DirectCluster && best.GetProcesses() == 0 {
		v.Notes = append(v.Notes, fmt.Sprintf("the store restarted or failed over; elections resume once a copy has waited %v", wait))
	}
	v.add(a.jobTroubles(best, v.At)...)
	v.add(a.ledByNodeTroubles(best)...)
	v.add(a.memberTroubles(best)...)
	a.judgePlacement(v, best)
}

// withoutRemoved leaves out the nodes that were removed but are still in the cluster file, and notes them. A silent
// address without a name counts as one of them if all current nodes have answered at other addresses.
func (v *Verdict) withoutRemoved(views []View, best *controlpb.ReadStatusResponse) []View {
	allAnswer := !slices.ContainsFunc(best.GetNodes(), func(n *controlpb.Node) bool {
		view := find(views, n.GetName())
		return view == nil || view.Status == nil
	})
	return slices.DeleteFunc(slices.Clone(views), func(view View) bool {
		switch {
		case slices.Contains(best.GetRemoved(), view.Name):
			if !view.Discovered {
				v.Notes = append(v.Notes, view.Name+" was removed from the cluster; delete it from the cluster file")
			}
		case view.Name == "" && allAnswer && len(best.GetRemoved()) > 0:
			v.Notes = append(v.Notes, "no node of the cluster answers at "+view.Address+"; if its node was removed, delete it from the cluster file")
		default:
			return false
		}
		return true
	})
}

// judgeAnswer returns the state of a node that answered.
func (v *Verdict) judgeAnswer(view View, explained bool) (state string) {
	switch {
	case view.unwritable():
		return "unwritable"
	case view.ready():
		return "healthy"
	case view.damaged():
		v.addf(NodeNotReady, view.Name, "check its disk; see docs/runbooks/node-damaged.md", "%s cannot vote: %s", view.Name, view.Status.GetStale())
		return "damaged"
	case view.doubt() == log.AwaitsRaise:
		v.addf(NodeNotReady, view.Name, "see docs/operate/upgrades.md", "%s does not serve yet: %s", view.Name, view.Status.GetStale())
	case view.doubt() == log.BootstrapHeld:
		return "empty"
	case !view.doubt().BlamesStore() && (!explained || view.doubt() != log.NoRegistrar):
		v.addf(NodeNotReady, view.Name, "check its log and its connections to the other nodes", "%s may be stale: %s", view.Name, view.Status.GetStale())
	}
	return "stale"
}

// judgeSilence returns the state of a node that did not answer, or was not asked.
func (v *Verdict) judgeSilence(view View, views []View, stage string) (state string) {
	const check = "check that leaderd is running there, and read its log"
	name := cmp.Or(view.Name, "a node")
	heard, known := reachable(views, view.Name)
	subject := cmp.Or(view.Name, view.Address)
	lost := func(todo, format string, args ...any) {
		t := NodeLost.trouble(fmt.Sprintf(format, args...), todo, subject)
		if stage != "" && stage != "voter" { // the majority does not depend on it
			t.Severity = Info
		}
		v.add(t)
	}
	switch {
	case view.Discovered && heard && !view.Refused:
		if view.Failure != "" {
			v.Notes = append(v.Notes, fmt.Sprintf("%s is up, according to the cluster, but this machine cannot reach it at %s: %s", name, view.Address, view.Failure))
		}
		return "up"
	case view.Refused:
		v.addf(NodeUnreachable, subject, "", "%s", cmp.Or(view.Distrust, name+" is running, but refused this request: "+view.Failure))
		return "up"
	case view.Distrust != "":
		v.addf(NodeUnreachable, subject, "", "%s", view.Distrust)
	case heard:
		v.addf(NodeUnreachable, subject, "the other nodes heard from it a moment ago; check its address in the cluster file, and the network from this machine",
			"%s does not answer at %s: %s", name, view.Address, view.Failure)
	case view.Failure != "" && (known || !view.Discovered):
		lost(check+"; if the node was removed or replaced, update the cluster file", "%s does not answer at %s: %s", name, view.Address, view.Failure)
	case known:
		lost(check, "%s does not answer the registrar", name)
	case view.Failure != "":
		v.addf(NodeUnreachable, subject, check+"; if this machine has no route to that address, ask from one that has", "%s does not answer at %s: %s", name, view.Address, view.Failure)
	case reportsReachability(views):
		lost(check, "%s has no session with the registrar, so it may be down", name)
		return "unknown"
	default:
		v.Notes = append(v.Notes, name+" was not asked, and its state is unknown")
		return "unknown"
	}
	return "no answer"
}

// reportsReachability reports whether the ready nodes are known to be reachable. They then keep sessions, so a
// node without a session stands out.
func reportsReachability(views []View) bool {
	return slices.ContainsFunc(views, func(v View) bool { return v.ready() && entry(v.Status, v.Name).GetReachable() })
}

// when is "5 minutes ago" or "in 3 days".
func (a Advisor) when(t, now time.Time) string {
	var span string
	switch d := now.Sub(t).Abs(); {
	case a.ForPrograms:
		return "at " + clock(t)
	case d < time.Minute:
		span = "less than a minute"
	case d < 2*time.Hour:
		span = count(int(d.Minutes()), "minute", "minutes")
	case d < 48*time.Hour:
		span = fmt.Sprint(int(d.Hours()), " hours")
	default:
		span = fmt.Sprint(int(d.Hours()/24), " days")
	}
	if t.After(now) {
		return "in " + span
	}
	return span + " ago"
}

func clock(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

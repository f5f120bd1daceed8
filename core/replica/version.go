package replica

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// announce tells the registry which protocol version this replica supports, and its node's
// name and addresses.
func (r *Replica) announce() {
	if r.env.Now < r.duties.announceAt {
		return
	}
	if r.direct != nil { // a copy leaves no trace of itself in the registry
		r.duties.announceAt = core.Never
		return
	}
	self := r.introduction()
	versionKnown := r.env.Registry.AnnouncedVersion(r.env.Config.ID) == r.env.Config.MaxVersion
	if r.env.Registry.Version() > r.env.Config.MaxVersion || self == nil && versionKnown {
		r.duties.announceAt, r.duties.announcements = core.Never, 0
		return
	}
	r.duties.announceAt = r.env.Now.Add(r.env.Config.ElectionTimeout)
	if r.env.Lead == 0 || r.env.Registry.ClusterID() == "" {
		return
	}
	commands := []*logpb.Command{r.announcement(self)}
	if self != nil { // the registry may refuse the node for good, and then ignores its version too
		if r.duties.announcements > 0 && !versionKnown {
			commands = append(commands, r.announcement(nil))
		}
		r.duties.announcements = min(r.duties.announcements+1, 7)
		r.duties.announceAt = r.env.Now.Add(r.env.Config.ElectionTimeout << (r.duties.announcements - 1))
	}
	r.handToRegistrar(commands)
}

func (r *Replica) announcement(self *logpb.Node) *logpb.Command {
	return r.env.Own(&logpb.Command{Kind: &logpb.Command_AnnounceVersion{
		AnnounceVersion: &logpb.AnnounceVersion{Replica: uint64(r.env.Config.ID), MaxVersion: r.env.Config.MaxVersion, Node: self},
	}})
}

// activate is the registrar's duty to switch to the newest rules that every node supports.
func (r *Replica) activate() {
	d, g := &r.duties, r.env.Registry
	if r.env.Now < d.activateAt {
		return
	}
	replicas := g.Voters()
	if r.env.Config.Store { // the registry knows only the first nodes, and those may be long gone
		replicas = r.env.Config.Voters
	}
	d.activateAt = core.Never
	for version := r.env.Config.MaxVersion; version > g.RulesVersion(); version-- {
		if g.CanActivate(version, replicas) {
			d.activateAt = r.env.Now.Add(r.env.Config.ElectionTimeout)
			r.proposeActivation(version)
			return
		}
	}
}

// proposeActivation proposes the rules of a protocol version, if that version has any.
func (r *Replica) proposeActivation(version uint32) {
	c := &logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: version}}}
	if registry.CommandVersion(c) <= version {
		r.initiate(c)
	}
}

// compatible returns the commands in a form that every replica understands. Before the first entry that
// form is unknown, so commands with a quota or a process name are left out; they are sent again after that entry.
func (r *Replica) compatible(commands []*logpb.Command) []*logpb.Command {
	g := r.env.Registry
	out := make([]*logpb.Command, 0, len(commands))
	for _, c := range commands {
		form := g.Compatible(c)
		if form != c && !r.env.TermOpen && r.lagsBehind(c) {
			continue
		}
		if c.Quota == nil && c.GetOpenSession().GetProcess() == "" || g.ClusterID() != "" {
			out = append(out, form)
		}
	}
	return out
}

// lagsBehind reports whether a command releases a leadership whose election this replica has not applied. It may then have missed
// the activation of a protocol too, so the command waits for its next retry instead of losing fields.
func (r *Replica) lagsBehind(c *logpb.Command) bool {
	return slices.ContainsFunc(c.GetResign().GetGivenUp(), func(l *logpb.Leadership) bool { return l.Fence >= r.env.Registry.State().NextFence })
}

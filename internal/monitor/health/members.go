package health

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Name returns the name under which a process is shown, and which commands accept: MEMBER/PROCESS, or only the member
// if the process has no other name.
func Name(member, process string) string { return summary.ProcessName(member, process) }

// Leader returns the [Name] of a leader. It is empty for nil.
func Leader(t *controlpb.LeadershipToken) string { return Name(t.GetLeaderId(), t.GetProcess()) }

// memberTroubles reports the members that seem to have failed, and the unresponsive processes of the other members.
func (a Advisor) memberTroubles(status *controlpb.ReadStatusResponse) (all []Trouble) {
	failed := slices.DeleteFunc(slices.Clone(status.GetAiling()), func(m *controlpb.Peer) bool {
		return slices.Contains([]string{"alive", "left", "unknown"}, m.GetStatus()) || slices.Contains(status.GetRemoved(), m.GetId())
	})
	for _, members := range groupBy(failed, (*controlpb.Peer).GetStatus) {
		all = append(all, a.unhealthy("member", "members", each(members, (*controlpb.Peer).GetId), members[0].GetStatus()))
	}
	var silent []string
	for _, p := range status.GetAilingProcesses() {
		reported := slices.ContainsFunc(failed, func(m *controlpb.Peer) bool { return m.GetId() == p.GetMemberId() })
		if p.GetHealth() != "alive" && !reported && !slices.Contains(status.GetRemoved(), p.GetMemberId()) {
			silent = append(silent, Name(p.GetMemberId(), p.GetName()))
		}
	}
	if len(silent) > 0 {
		t := a.unhealthy("process", "processes", silent, "suspect")
		if n := int(status.GetAilingProcessCount()); n > len(status.GetAilingProcesses()) {
			t.What += fmt.Sprintf("; in all, %d are suspect or excluded from elections", n)
		}
		all = append(all, t)
	}
	return all
}

func (a Advisor) unhealthy(one, many string, names []string, state string) Trouble {
	switch {
	case len(names) == 1:
		return MembersUnresponsive.trouble(one+" "+names[0]+" is "+state, a.command("mesh", "peers", "status", shellword.Name(names[0])), names...)
	case len(names) <= namesShown:
		return MembersUnresponsive.trouble(many+" "+list(names)+" are "+state, a.command("mesh", "peers", "list"), names...)
	}
	return MembersUnresponsive.trouble(someOf(many, names)+" are "+state, a.command("mesh", "peers", "list"), names...)
}

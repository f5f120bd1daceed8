package direct

import (
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// A copy raises an outdated registry as the last step of its recovery, so the replica never gets one, and nothing is written before
// the raise. That entry stops every copy that cannot follow it, so it waits until their sessions show no sign of life. No lease
// depends on that judgement, so it may use wall clocks.
//
// An observer passes an outdated registry on to the replica instead, and writes nothing while it has one.

// maxNamedCopies limits the copies that [Log.RaiseReason] names.
const maxNamedCopies = 5

// olderSession is what this copy has seen of a session whose copy may be unable to follow the raise.
type olderSession struct {
	name       string
	term       uint64
	number     uint64 // of its renewal
	heartbeat  string
	quietSince core.Time // when this copy first saw those three
	alive      bool
}

// Raise makes an observer raise an outdated registry, as any other copy does.
func (l *Log) Raise() { l.observer, l.fetchAt = false, l.env.Now }

// readsOnly reports whether the replica has an outdated registry, which only an observer gives it.
func (l *Log) readsOnly() bool { return l.recovery == nil && l.env.Registry.Outdated() }

// watchOlderCopies handles a fetch that has ended with an outdated registry.
func (l *Log) watchOlderCopies() {
	c, older := l.recovery, map[core.SessionID]*olderSession{}
	for _, s := range c.registry.Sessions() {
		protocol, release := registry.ReleaseOf(s.Labels)
		if protocol >= registry.OldestServed {
			continue
		}
		renewal, heartbeat := l.latest.Renewals[s.ID], l.jobHint(s.ID, heartbeatKind)
		o := c.older[s.ID]
		if o == nil || o.term != l.latest.Lead.Term || o.number != renewal.Number || o.heartbeat != heartbeat {
			o = &olderSession{
				name: fmt.Sprintf("%s (release %s)", core.ProcessID(s.MemberID, s.Process), release),
				term: l.latest.Lead.Term, number: renewal.Number, heartbeat: heartbeat, quietSince: l.env.Now,
			}
		}
		wait := l.env.Config.Epsilon.Stretch(s.TTL)
		if min(l.env.Wall-renewal.WallNs, int64(sinceOpened(c.registry, s.ID, l.env.Wall))) > int64(s.TTL) {
			wait = min(core.NoteAfter(s.TTL), watchFor) // a short-lived copy cannot watch a whole lease
		}
		o.alive, older[s.ID] = l.fetchedAt < o.quietSince.Add(wait), o
	}
	c.older = older
}

// liveOlderCopies names the copies that the raise waits for.
func (c *recovery) liveOlderCopies() (names []string) {
	for _, id := range core.SortedKeysWhere(c.older, func(o *olderSession) bool { return o.alive }) {
		names = append(names, c.older[id].name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// mayRecover reports whether this copy may append the entry that the recovered registry needs.
func (l *Log) mayRecover() bool {
	c := l.recovery
	return !c.registry.Outdated() || c.older != nil && len(c.liveOlderCopies()) == 0
}

// raiseCommand returns the command that raises the recovered registry.
func (l *Log) raiseCommand() *logpb.Command {
	g := l.recovery.registry
	c := l.env.Own(g.RaiseCommand())
	c.Base = g.Revision()
	return c
}

// RaiseReason names the older copies that keep this one from raising the registry. It is empty if there are none.
func (l *Log) RaiseReason() string {
	if l.recovery == nil || !l.recovery.registry.Outdated() {
		return ""
	}
	names := l.recovery.liveOlderCopies()
	if len(names) == 0 {
		return ""
	}
	if more := len(names) - maxNamedCopies; more > 0 {
		names = append(names[:maxNamedCopies], fmt.Sprintf("%d more", more))
	}
	return fmt.Sprintf("the registry is at protocol %d, and must be raised to %d before this copy can use it; that would stop %s. "+
		"Stop every copy of release 0.8 or older; the raise happens by itself once their leases have ended",
		l.recovery.registry.RulesVersion(), registry.OldestServed, strings.Join(names, ", "))
}

package direct

import (
	"bytes"
	"cmp"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// protocol is the version at which a new registry starts. Copies never raise an existing one beyond [registry.OldestServed]
// by themselves: a copy of the previous release may be absent now and start tomorrow.
const protocol = 10

const jumpReason = "the store restarted, failed over or lost writes"

// A jump passes the highest known number by a margin, which covers the lost numbers if the wall clock is behind the counter.
const (
	// nearMargin is 34 ms of the clock. It must be small: only the clock can pass a lost jump, so jumps in quick
	// succession must not take the counter ahead of it.
	nearMargin = 1 << 15
	// farMargin applies if the clock is too far behind to be of use.
	farMargin = 1 << 20
)

// recovery is a registry that is being read from the start or from a snapshot. The replica gets it only when it
// contradicts nothing that the replica has shown.
type recovery struct {
	registry *registry.Registry
	// What the replica's registry knew.
	highest uint64 // fence, session id or revision
	lease   time.Duration
	term    uint64 // 0 if the log may have lost entries
	version uint32 // 0 if there was no registry
	end     place
	whole   bool // the entries that were read again include end
	// repair is appended instead of a jump, if the latest fetch has shown that only it is missing.
	repair *logpb.Command
	older  map[core.SessionID]*olderSession // nil unless this copy has begun to watch them; see raise.go
}

// recoverFrom continues with g instead of the replica's registry.
func (l *Log) recoverFrom(g *registry.Registry) {
	if l.recovery == nil {
		had := l.env.Registry
		l.recovery = &recovery{highest: had.HighestGiven(), lease: had.LongestServiceLease(), term: l.end.term, version: had.State().RulesVersion, end: l.end}
	}
	l.recovery.registry, l.steward = g, false
	l.dropQueue()
}

// startOver reads the log again, because the store may have lost writes.
func (l *Log) startOver() {
	l.readAgain()
	l.recovery.term = 0
}

// readAgain reads the log from its start.
func (l *Log) readAgain() {
	l.recoverFrom(registry.New(l.env.Config.MaxVersion))
	l.recovery.whole, l.end, l.fetchAt = false, place{}, l.env.Now
}

// passed notes an entry, or the last one of a snapshot, that was read again.
func (c *recovery) passed(index uint64, chain []byte) {
	c.whole = c.whole || index == c.end.index && bytes.Equal(chain, c.end.chain)
}

// complete reports whether the registry, which has every entry of the reply, can be used without a jump.
func (c *recovery) complete(r *store.Reply) bool {
	if r.Lead == nil || r.Lead.Identity != r.Identity {
		return false
	}
	return c.registry.JumpedOver(c.highest) || r.Lead.Term == c.term && c.registry.HighestGiven() >= c.highest
}

// finishRecovery passes the recovered registry on to the replica, unless it needs a raise, a jump or a repair first.
func (l *Log) finishRecovery(r *store.Reply) {
	c := l.recovery
	switch c.repair = nil; {
	case c.registry.Outdated() && l.observer:
		if c.registry.HighestGiven() >= c.highest {
			l.restored, l.recovery = c.registry, nil
		}
	case c.registry.Outdated():
		if l.watchOlderCopies(); c.complete(r) {
			c.repair = l.raiseCommand()
		}
	case c.complete(r):
		if c.repair = l.keeper.lostResignation(c); c.repair == nil {
			l.keeper.compareWith(c)
			l.restored, l.recovery = c.registry, nil
		}
	}
}

// jump returns the commands that make the recovered registry usable, and the term that they begin. Like the counter,
// the term must differ from every lost one, because it guards calls that arrive late.
func (l *Log) jump() (commands []*logpb.Command, term uint64) {
	c, cfg := l.recovery, &l.env.Config
	above := max(c.highest, c.registry.HighestGiven())
	jump := &logpb.JumpFence{Above: above, To: l.jumpTarget(above)}
	if above > 0 { // otherwise no registry is known to have existed
		jump.LongestTtlNs = int64(max(c.lease, cfg.DirectTTL))
	}
	if had := l.latest.Lead; had != nil {
		// Only a new identity proves that the server which held the lost entries accepts no more.
		jump.Suspend = had.Identity != l.latest.Identity
		if c.registry.Outdated() {
			commands = []*logpb.Command{c.registry.RaiseCommand()}
		}
	} else {
		version := min(max(cmp.Or(c.version, protocol), registry.OldestServed), cfg.MaxVersion)
		commands = []*logpb.Command{
			{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: cfg.ClusterID}}},
			registry.ActivateCommand(version),
		}
	}
	commands = append(commands, &logpb.Command{Why: jumpReason, Kind: &logpb.Command_JumpFence{JumpFence: jump}})
	for _, command := range commands {
		l.env.Own(command).Base = c.registry.Revision()
	}
	return commands, jump.To
}

// jumpTarget returns the number at which the counter continues. The margin is random, so that two jumps from one state
// begin different terms.
func (l *Log) jumpTarget(above uint64) uint64 {
	margin := uint64(nearMargin)
	if above > registry.JumpTo(0, l.env.Wall+int64(core.MaxDirectTTL)) {
		margin = farMargin
	}
	return max(above+margin+l.env.Rand.Uint64N(margin), registry.JumpTo(0, l.env.Wall))
}

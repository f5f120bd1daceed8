package external

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/store"
)

// When this replica campaigns, and what it appends as registrar.

func (l *Log) Lead() log.Lead {
	switch {
	case l.holding:
		return log.Lead{Leader: l.env.Config.ID, Term: l.term, Own: true}
	case l.lead == nil || l.trouble.Exists() || l.timer.ForgetAt == core.Never || core.NodeID(l.lead.Holder) == l.env.Config.ID:
		return log.Lead{Term: l.lead.GetTerm()}
	}
	return log.Lead{Leader: core.NodeID(l.lead.Holder), Term: l.lead.Term}
}

func (l *Log) TermEnded() {}

// giveUp ends this replica's term as registrar.
func (l *Log) giveUp() {
	if !l.holding {
		return
	}
	l.holding, l.campaignAt, l.repairTo = false, core.Never, 0
	l.fetchAt = l.env.Now
	if l.env.Leading {
		l.attempt, l.queue, l.queued, l.leaving = nil, nil, 0, false
		l.checkWanted, l.checkAsked = 0, 0
		l.timer.Reset(l.env.Now)
	}
}

func (l *Log) appendDue() (core.Time, bool) {
	switch {
	case l.holding:
		return l.env.Now, l.attempt != nil || len(l.queue) > 0 || l.leaving
	case l.trouble.Exists() || !l.read || !l.caughtUp():
		return core.Never, false
	case !l.env.Registry.Served() && l.at.index < l.end.index: // the entries may show that the registry is outdated
		return core.Never, false
	case l.campaignAt != core.Never:
		return max(l.campaignAt, l.olderNodesSilentAt()), true
	}
	return max(l.timer.CampaignAt, l.olderNodesSilentAt()), l.storeAnswers()
}

// olderNodesSilentAt returns when this replica may campaign for a registry that it would raise. A node of an earlier release that
// is alive takes the log over before then, whether or not it can reach the other nodes.
func (l *Log) olderNodesSilentAt() core.Time {
	c := &l.env.Config
	if !l.env.Registry.Outdated() || len(l.env.OlderNodes(c.Voters)) == 0 {
		return core.MinTime
	}
	if l.failing.Exists() {
		return core.Never
	}
	return max(l.changedAt, l.troubledAt).Add(c.RaiseWait())
}

// storeAnswers reports whether the store has answered within an election timeout, from the
// server that the log was accepted on. Only then does silence say something about the
// registrar.
func (l *Log) storeAnswers() bool {
	return l.lead != nil && !l.failing.Exists() && !l.onOtherServer() && l.env.Now.Sub(l.answeredAt) <= l.env.Config.ElectionTimeout
}

// caughtUp reports whether this replica knows every entry of the log.
func (l *Log) caughtUp() bool { return l.read && l.end.index == l.lead.GetLast() }

// onOtherServer reports whether the answers come from another server than the one that the
// log was accepted on.
func (l *Log) onOtherServer() bool { return l.lead != nil && l.lead.Identity != l.identity }

// needsAttestation reports whether every replica must first confirm that nothing is missing:
// on a server that the log was not accepted on, and before a log begins in an empty store.
func (l *Log) needsAttestation() bool { return l.onOtherServer() || (l.lead == nil && l.read) }

// bootstrapHeld reports whether the store is empty, and this replica must neither begin a log there nor let another do so.
func (l *Log) bootstrapHeld() bool { return l.lead == nil && l.env.Config.BootstrapHold != "" }

// mayAttest reports whether this replica has read and applied the whole log, and found its
// mark in it.
func (l *Log) mayAttest() bool {
	return l.loss == "" && l.caughtUp() && l.end.index == l.fetchedTo.index && bytes.Equal(l.end.chain, l.fetchedTo.chain) && l.at.index == l.end.index && !l.lostMark()
}

// round is the round in which this replica attests the server: at least the latest in which
// any replica attested it, and one in which this replica attested no other server.
func (l *Log) round() uint64 {
	r := l.mark.Round
	if l.mark.Identity != l.identity {
		r++
	}
	for _, v := range l.env.Config.Voters {
		r = max(r, l.attested[v])
	}
	return r
}

// attestedNow reports whether a replica has found its mark on this server, and has attested
// no other one since.
func (l *Log) attestedNow(v core.NodeID) bool {
	_, ok := l.attested[v]
	return ok && l.attested[v] == l.round()
}

// everyoneAttested reports whether that is true of every replica.
func (l *Log) everyoneAttested() bool {
	return !slices.ContainsFunc(l.env.Config.Voters, func(v core.NodeID) bool { return !l.attestedNow(v) })
}

func (l *Log) Propose(data []byte) error {
	switch {
	case !l.holding || l.leaving:
		return errors.New("this replica does not lead the log")
	case l.queued+len(data) > core.MaxUncommitted:
		return errors.New("too much is waiting for the store")
	case len(l.backlog) > core.MaxHistory/2:
		l.blocked = min(l.blocked, l.env.Now)
		return errors.New("the audit trail must be published first")
	}
	l.queue = append(l.queue, data)
	l.queued += len(data)
	return nil
}

// HandOver gives the log up by an append under the next term that names no registrar, so
// that the others need not wait for silence. This replica cannot choose who takes over.
func (l *Log) HandOver(core.NodeID) { l.leaving = l.leaving || l.holding }

// appendCall returns the append that has no answer yet, or the next one.
func (l *Log) appendCall() *store.Append {
	if a := l.attempt; a != nil && a.Guard == l.position() && a.Lead.Identity == l.identity {
		return a
	}
	switch {
	case l.holding && len(l.queue) > 0:
		l.attempt = l.nextAppend(l.term, l.env.Config.ID, l.takeQueue())
	case l.holding && l.leaving:
		l.attempt = l.nextAppend(l.term+1, 0, [][]byte{nil})
	case l.holding: // the append to repeat was meant for another server
		l.giveUp()
		return nil
	case l.needsAttestation() && !l.everyoneAttested(): // here, too
		l.attempt, l.campaignAt = nil, core.Never
		return nil
	default:
		l.campaigns++
		l.silence = l.observedSilence()
		l.timer.Reset(l.env.Now)
		l.campaignAt = core.Never
		l.attempt = l.nextAppend(l.lead.GetTerm()+1, l.env.Config.ID, [][]byte{nil})
		l.attempt.Adopt = l.onOtherServer()
		l.attempt.Voters = slices.Clone(l.env.Config.Voters)
		if l.needsAttestation() {
			l.attempt.Lead.Round = l.round()
		}
	}
	l.touched, l.attemptAt = l.env.Now, l.env.Now
	return l.attempt
}

func (l *Log) position() store.Position { return store.PositionOf(l.lead) }

// takeQueue takes the queued entries that fit into one append.
func (l *Log) takeQueue() [][]byte {
	size, n := 0, 0
	for n < len(l.queue) && n < core.MaxAppendEntries {
		if size += len(l.queue[n]); n > 0 && size > core.MaxAppendBytes {
			break
		}
		l.queued -= len(l.queue[n])
		n++
	}
	taken := l.queue[:n:n]
	l.queue = l.queue[n:]
	return taken
}

func (l *Log) nextAppend(term uint64, holder core.NodeID, data [][]byte) *store.Append {
	a := &store.Append{Guard: l.position()}
	index, chain := l.end.index, l.end.chain
	for _, d := range data {
		index++
		chain = store.ChainEntry(chain, index, term, d)
		a.Entries = append(a.Entries, &store.Entry{Index: index, Term: term, Data: d, Chain: chain})
	}
	id := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.env.Rand.Uint64()), l.env.Rand.Uint64())
	a.Lead = &store.Lead{
		Schema: store.Schema, ClusterId: l.env.Config.ClusterID, Term: term, Holder: uint64(holder), Last: index, Chain: chain,
		AppendId: id, Identity: l.identity, Generation: l.lead.GetGeneration(), Round: l.lead.GetRound(),
		ConfirmWindowNs: int64(l.confirmWindow()),
	}
	return a
}

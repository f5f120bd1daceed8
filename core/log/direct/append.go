package direct

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

const (
	// maxConflictPause bounds the random pause of a copy whose appends others keep overtaking.
	maxConflictPause = 250 * time.Millisecond
	// maxQuiet is the longest time from one call to the next while a copy holds an append back. A caller whose timeout has passed
	// takes a much longer gap between two replies for a dead store.
	maxQuiet = 300 * time.Millisecond
)

// Submit queues commands for the log. It may drop them, so callers must repeat a command until it is applied.
func (l *Log) Submit(commands []*logpb.Command) {
	if l.recovery != nil || l.trouble.Exists() || l.readsOnly() {
		return
	}
	for _, c := range commands {
		if !l.queued[c.RequestId] && len(l.queue) < core.MaxPending {
			l.queue, l.queued[c.RequestId] = append(l.queue, c), true
		}
	}
}

func (l *Log) dropQueue() {
	l.queue = nil
	clear(l.queued)
}

// dequeue removes commands that the registry has executed.
func (l *Log) dequeue(executed []*logpb.Command) {
	before := len(l.queued)
	for _, c := range executed {
		delete(l.queued, c.RequestId)
	}
	if len(l.queued) < before {
		l.queue = slices.DeleteFunc(l.queue, func(c *logpb.Command) bool { return !l.queued[c.RequestId] })
	}
}

// keeperCommands numbers the keeper's decisions for the next entry. The numbers rise with the entries, whoever appends them.
func (l *Log) keeperCommands(decisions []*logpb.KeeperDecision) (commands []*logpb.Command) {
	for i, d := range decisions {
		d.Term, d.Number = l.term, (l.end.index+1)*core.MaxSessions+uint64(i)
		commands = append(commands, &logpb.Command{
			CorrelationId: l.env.MintID(), Actor: l.env.Config.Name, Kind: &logpb.Command_Keeper{Keeper: d},
		})
	}
	return commands
}

// exitCommands ends the sessions whose processes a witness has seen exit.
func (l *Log) exitCommands() (commands []*logpb.Command) {
	g := l.env.Registry
	for _, key := range l.latest.Exits {
		for _, id := range g.WitnessedSessions(key) {
			commands = append(commands, &logpb.Command{
				RequestId: fmt.Sprintf("exit/%d", id), Base: g.Revision(), CorrelationId: l.env.MintID(), Actor: "witness",
				Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id), Exited: true}},
			})
		}
	}
	return commands
}

func (l *Log) wantsAppend() bool {
	if l.latest == nil || l.fetchedAt < l.appendFrom {
		return false
	}
	if l.recovery != nil {
		return l.mayRecover()
	}
	return l.turns.heldUntil == core.MinTime && (len(l.planned)+len(l.decisions) > 0 || len(l.queue) > 0 && !l.trailLags())
}

// appendCall returns the next entry. The store accepts it only right after the entry from which it was decided.
func (l *Log) appendCall() *store.Append {
	commands, term := l.batch(), l.term
	jumps := l.recovery != nil && l.recovery.repair == nil
	if jumps {
		commands, term = l.jump()
	} else if l.recovery != nil {
		commands, term = []*logpb.Command{l.recovery.repair}, l.latest.Lead.Term
	}
	cfg, had := &l.env.Config, l.latest.Lead
	entry := &logpb.Entry{Proposer: uint64(cfg.ID), WallNs: l.env.Wall, Commands: commands}
	if l.recovery == nil { // the store accepts one entry at a time, so a limit for each is enough
		entry.MaxShards = new(uint32(cmp.Or(cfg.Limits.Batch, core.MaxShardBatch)))
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(entry)
	if err != nil {
		panic(err) // only for text that is not UTF-8, and all text was validated
	}
	e := &store.Entry{Index: l.end.index + 1, Term: term, Data: data}
	e.Chain = store.ChainEntry(l.end.chain, e.Index, e.Term, e.Data)
	var records *store.Publish
	if l.recovery == nil && l.publishAt <= l.env.Now.Add(l.appendTook) { // otherwise they would only slow a handover down
		records = l.publication(core.MaxBatchBytes - len(data))
	}
	l.sent = e
	return &store.Append{
		Guard: store.PositionOf(had), Entries: []*store.Entry{e}, Adopt: jumps, Publish: records,
		Lead: &store.Lead{
			Schema: store.Schema, ClusterId: cfg.ClusterID, Term: term, Holder: uint64(cfg.ID), Last: e.Index, Chain: e.Chain,
			AppendId: e.Chain[:16], Identity: l.latest.Identity, Generation: had.GetGeneration(),
		},
	}
}

// batch returns as many of the decisions and queued commands as fit into one entry.
func (l *Log) batch() []*logpb.Command {
	all, size := slices.Concat(l.planned, l.decisions, l.queue), 0
	for i, c := range all {
		size += proto.Size(c)
		if i > 0 && (i == core.MaxBatch || size > core.MaxBatchBytes) {
			return all[:i]
		}
	}
	return all
}

// appended handles the reply to an append. Unless that tells the result, the next append waits for a fetch.
func (l *Log) appended(s *slot, r *store.Reply) {
	l.appendFrom, l.appendTook = l.env.Now, l.env.Now.Sub(s.began)
	switch r.Status {
	case store.OK:
		l.conflicts, l.turns.own, l.turns.unsent = 0, turn{}, false
		if l.takeOwnEntry(r) {
			l.appendFrom = l.fetchedAt
		}
	case store.Refused:
		l.conflicts++
		took := min(max(l.appendTook, time.Millisecond), maxConflictPause)
		if !l.askForTurn(took) && l.conflicts > 1 { // the first refusal often means only that this copy had not fetched for a while
			l.appendFrom = l.env.Now.Add(l.random(min(took<<min(l.conflicts-1, 8), maxConflictPause, max(maxQuiet-l.appendTook, 0))))
		}
	default:
		if s.failures > 1 {
			l.dropQueue()
		}
	}
}

// takeOwnEntry passes an accepted entry on to the replica, and reports whether no fetch is needed. The store has compared the
// head, so the log is the known one and this entry.
func (l *Log) takeOwnEntry(r *store.Reply) (current bool) {
	e := l.sent
	if l.latest != nil && bytes.Equal(l.end.chain, e.Chain) { // a fetch was quicker
		return true
	}
	if l.slots[callFetch].id != 0 || !l.follows(r, e.Chain) || !bytes.Equal(e.Chain, store.ChainEntry(l.end.chain, e.Index, e.Term, e.Data)) {
		return false
	}
	l.learnHead(r)
	l.staged, l.grown = append(l.staged, log.Entry{Index: e.Index, Term: e.Term, Data: e.Data}), true
	l.end, l.logBytes = place{e.Index, e.Term, e.Chain}, l.logBytes+len(e.Data)
	// The keeper decides only from renewals that were read after the latest entry.
	current, l.decisions, l.planned = len(l.decisions) == 0, nil, nil
	return current
}

// settleAppend follows an entry that this copy has applied without a fetch.
func (l *Log) settleAppend() {
	if len(l.keeper.watched) > len(l.env.Registry.State().Sessions) { // a session has ended, and has left cells or the stewardship
		l.fetchAt = l.env.Now
	}
	l.grown, l.fetchAt = false, min(l.fetchAt, l.env.Now.Add(askAfter)) // a request for a turn comes without a notification
	l.consultPlanner(false)
	l.scheduleTidying()
}

package external

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// Log is a log in an external store. It never waits: it makes calls and handles their
// answers later. Package store says what it relies on.
//
// The replica that last wrote a higher term into the lead record is the registrar. It
// appends, each time exactly after the last entry it knows, and raises the beat of the lead
// record. The others read the end of the log; one that sees no change for an election
// timeout takes over, by an append under the next term. If two try, the guard lets only one
// succeed. A deposed registrar learns of it from its next call. Until then it acknowledges
// nothing, since every acknowledgement needs a call that was begun after the keepalive
// arrived.
//
// A store may not only fail but also forget. So this replica makes a mark of what it has
// seen durable on its own disk before it shows anything based on that. A server other than
// the one on which the log was accepted is believed only when every replica has found its
// mark there.
type Log struct {
	env   *log.Env
	timer log.ElectionTimer
	slots [storeCalls]storeSlot
	calls []store.Call // to be made
	next  uint64       // id of the latest call
	// written asks the others to fetch. It promises nothing, so it need not wait for the mark.
	written []log.Message

	// mark is durable, or will be with the next batch if dirty is set.
	mark     *store.Mark
	dirty    bool
	floor    place  // the mark at the start; the log must hold it
	verified bool   // the log was found to hold floor
	shownTo  uint64 // an earlier life has shown the records up to this revision

	// The latest answers of the store.
	lead       *store.Lead
	leadOn     string                 // the server that lead was read from
	identity   string                 // of the server that answered the last fetch
	attested   map[core.NodeID]uint64 // the round in which each replica last attested identity
	first      uint64                 // oldest entry kept
	published  uint64                 // newest published audit record
	read       bool                   // the log was read to its end since the start, or since it was last replaced
	answeredAt core.Time
	fetchAt    core.Time // when to fetch next
	timeouts   int       // fetches in a row that timed out
	failing    log.Doubt // why the last fetch failed, if it did
	unwritable log.Doubt // why this replica's last write failed, unless the log has changed since
	trouble    log.Doubt // why the log must not be used, if anything prevents that
	troubledAt core.Time // when there was last such trouble, which may have kept the other nodes from campaigning too
	// A loss that was seen, and where. Only a loss seen twice in a row closes the log: a
	// single answer may have come from another server.
	loss    string
	lostAt  *store.Lead
	lostOn  string // the server
	closing bool

	// end is the newest entry that was fetched or appended. staged are the entries up to it
	// that the mark does not cover yet, applying those that the current batch covers.
	end               place
	fetchedTo         place // where the log ended on the server that answered the last fetch
	at                place // of the newest applied entry
	staged, applying  []*store.Entry
	restored, adopted *registry.Registry
	restoredAt        place
	logBytes          int    // of the entries applied since the last checkpoint
	snapshotRecord    uint64 // the newest audit record of the last snapshot that this replica wrote or loaded

	// What this replica knows about the registrar; see takeover.go.
	changedAt   core.Time   // since when it has watched the lead record stay the same
	suspect     core.NodeID // the registrar to which its connection broke at suspectedAt
	suspectedAt core.Time
	silence     silence   // at its latest campaign
	former      core.Time // no earlier registrar began a check after this; Never: unknown

	// This replica's term as registrar.
	holding    bool
	term       uint64
	lastHeld   uint64    // the latest term held in this life
	vacated    uint64    // the latest term that this replica began in order to give the log up
	bootTerm   uint64    // the term found at the start; an earlier life may have held it
	provenAt   core.Time // when the latest call that proved the term was made
	touched    core.Time // when this replica last changed the lead record
	wroteAt    core.Time // when the latest change that is known to have succeeded began
	attemptAt  core.Time // when attempt began
	campaignAt core.Time // when to campaign without waiting for silence; Never: not
	leaving    bool      // the log is being handed over
	attempt    *store.Append
	queue      [][]byte
	queued     int    // bytes
	repairTo   uint64 // the store needs a snapshot with this index; see repair.go

	checkWanted  uint64
	readsWanted  []uint64
	checkAsked   uint64 // of the confirm under way
	readsAsked   []uint64
	publishAfter core.Time
	// backlog holds applied records that are not known to be published.
	backlog []*core.Record
	blocked core.Time // since when the backlog is full; Never: it is not

	markAt core.Time // when to raise the mark to what was applied

	progress log.Progress // since the last step, tick or advance
	broken   error        // why this replica must halt; nil: it need not

	campaigns, checkpoints uint64
}

// place is an entry of the log, by its index, term and chain.
type place struct {
	index, term uint64
	chain       []byte
}

// precedes reports whether e is the next entry, and unchanged.
func (p place) precedes(e *store.Entry) bool {
	return e.Index == p.index+1 && bytes.Equal(e.Chain, store.ChainEntry(p.chain, e.Index, e.Term, e.Data))
}

func New(r *log.Env, boot log.Boot) (*Log, error) {
	if boot.HardState != nil || boot.Snapshot != nil || len(boot.Entries) > 0 {
		return nil, errors.New("this replica kept a raft log; its registry must be backed up and restored in the external store")
	}
	l := &Log{env: r, timer: log.ElectionTimer{Timeout: r.Config.ElectionTimeout, Turn: func() int { return int(r.Config.ID % core.MaxReplicas) }, Rng: r.Rand, Slack: &r.SharedSlack}, mark: &store.Mark{}, campaignAt: core.Never, publishAfter: core.Never, answeredAt: core.MinTime, fetchAt: core.MinTime, troubledAt: core.MinTime, blocked: core.Never, markAt: core.Never}
	if boot.Mark != nil {
		l.mark = proto.CloneOf(boot.Mark)
		if l.mark.ClusterId != r.Config.ClusterID {
			return nil, fmt.Errorf("this node's high-water mark belongs to cluster %q, but it is configured for %q", l.mark.ClusterId, r.Config.ClusterID)
		}
	}
	l.mark.ClusterId = r.Config.ClusterID
	l.floor = place{index: l.mark.Index, chain: l.mark.Chain}
	l.shownTo = l.mark.Shown
	l.timer.Reset(r.Now)
	return l, nil
}

func (l *Log) Status() log.Status {
	return log.Status{Committed: l.end.index, Campaigns: l.campaigns, Checkpoints: l.checkpoints, NotReady: l.notReady()}
}

func (l *Log) fail(err error) { l.broken = cmp.Or(l.broken, err) }

// takeProgress returns what became true since the last call.
func (l *Log) takeProgress() log.Progress {
	p := l.progress
	l.progress = log.Progress{}
	return p
}

// A log in a store has no members.
func (l *Log) Members() registry.Members { return registry.Members{} }

func (l *Log) Reachable() []uint64 { return nil }

func (l *Log) ChangeNodes() bool { return false }

func (l *Log) AppliedTo() uint64 { return l.at.index }

func (l *Log) notReady() log.Doubt {
	_, attesting := l.due(callAttest)
	switch {
	case l.failing.Exists() && !l.holding:
		return l.failing
	case l.unwritable.Exists() && !l.holding && (!l.trouble.Exists() || attesting):
		return l.unwritable
	case l.trouble.Exists():
		return l.trouble
	case l.blocked != core.Never && l.env.Now.Sub(l.blocked) > l.env.Config.ElectionTimeout:
		return log.StoreFails.Because("the audit trail cannot be published to the store, so no further commands are accepted")
	case !l.read:
		return log.OtherDoubt.Because("the log has not been read yet")
	case l.env.Lead == 0:
		return log.NoRegistrar.Because("no registrar: the last one stopped responding, and another node is about to take over")
	}
	return log.Doubt{}
}

// Tick gives up a term that the store has not confirmed for an election timeout, and forgets
// a registrar that was silent for that long.
func (l *Log) Tick() log.Progress {
	now := l.env.Now
	if l.holding {
		if now.Sub(l.provenAt) > l.env.Config.ElectionTimeout+l.env.Slack {
			l.giveUp()
		}
		if l.blocked != core.Never && now.Sub(l.blocked) > 2*l.env.Config.ElectionTimeout {
			l.HandOver(0) // another may be able to publish
		}
		return l.takeProgress()
	}
	if l.trouble.Exists() {
		l.troubledAt = now
	}
	l.timer.ForgetDue(now)
	if _, wanted := l.appendDue(); now >= l.timer.CampaignAt && !wanted {
		l.timer.CampaignAt = now.Add(l.env.Config.HeartbeatInterval) // the store may have answered by then
	}
	return l.takeProgress()
}

func (l *Log) Deadline() core.Time {
	d := l.markAt
	if l.holding && l.blocked != core.Never {
		d = min(d, max(l.env.Now+1, l.blocked.Add(2*l.env.Config.ElectionTimeout+1)))
	}
	for kind := range l.slots {
		if at, wanted := l.due(kind); wanted && l.slots[kind].id == 0 {
			d = min(d, max(at, l.slots[kind].notBefore))
		}
	}
	if l.holding {
		return min(d, l.provenAt.Add(l.env.Config.ElectionTimeout+l.env.Slack+1))
	}
	if l.timer.CampaignAt > l.env.Now {
		d = min(d, l.timer.CampaignAt)
	}
	return min(d, l.timer.ForgetAt)
}

func (l *Log) Doubtful() bool {
	return l.loss != "" || (!l.read && l.env.Registry.Revision() > 0)
}

func (l *Log) ConfirmLead(check uint64) { l.checkWanted = check }

func (l *Log) NextBeat() core.Time { return l.touched.Add(l.env.Config.HeartbeatInterval) }

func (l *Log) ConfirmRead(id uint64) { l.readsWanted = append(l.readsWanted, id) }

func (l *Log) HasReady() bool {
	l.plan()
	if l.env.Now >= l.markAt {
		l.markAt, l.dirty = core.Never, true
	}
	return len(l.calls) > 0 || len(l.written) > 0 || len(l.staged) > 0 || l.restored != nil || l.dirty
}

// setMark changes the mark. It becomes durable before the calls planned with it are made.
func (l *Log) setMark(change func(*store.Mark)) {
	had := proto.CloneOf(l.mark)
	change(l.mark)
	l.dirty = l.dirty || !proto.Equal(had, l.mark)
}

func (l *Log) Ready(rd *log.Ready) error {
	rd.Calls, l.calls = l.calls, nil
	rd.Early, l.written = l.written, nil
	if len(l.staged) > 0 || l.restored != nil || l.dirty {
		l.setMark(func(m *store.Mark) {
			m.Generation = max(m.Generation, l.lead.GetGeneration())
			if l.verified {
				m.Index, m.Chain = l.end.index, l.end.chain
			}
			m.Shown = max(m.Shown, l.env.Registry.Revision())
			m.Term = max(m.Term, l.lead.GetTerm())
			// The registry lacks the entries being applied, which may raise these two. The
			// mark's index covers those entries, and the jump after a loss leaves far more
			// room than they can use.
			m.NextFence = max(m.NextFence, l.env.Registry.NextFence())
			m.NextSession = max(m.NextSession, uint64(l.env.Registry.NextSession()))
		})
		rd.Batch.Mark = proto.CloneOf(l.mark)
		l.dirty = false
	}
	l.applying, l.staged = l.staged, nil
	l.adopted, l.restored = l.restored, nil
	return l.broken
}

// Advance returns the entries that the mark now covers, to be applied.
func (l *Log) Advance() (log.Progress, error) {
	p := l.takeProgress()
	p.Lead = l.Lead()
	if g := l.adopted; g != nil {
		l.adopted = nil
		l.load(g, &p)
	}
	for _, e := range l.applying {
		l.logBytes += len(e.Data)
		p.Entries = append(p.Entries, log.Entry{Index: e.Index, Term: e.Term, Data: e.Data})
	}
	return p, nil
}

// load makes the registry of a fetched snapshot this replica's.
func (l *Log) load(g *registry.Registry, p *log.Progress) {
	l.at, l.logBytes, l.backlog = l.restoredAt, 0, slices.Clone(g.History().Records())
	l.snapshotRecord, _ = g.History().Head()
	l.settleBacklog()
	p.Restored = g
	if l.env.Registry.Revision() == 0 {
		// The first registry of this life: an earlier life has shown the records up to the
		// mark. Without a mark, all of them are older than this replica.
		if l.shownTo == 0 {
			l.shownTo = g.Revision()
		}
		p.ShownTo = l.shownTo
	}
}

// Applied keeps the records of an entry until the registrar has published them to the store.
func (l *Log) Applied(_ uint64, out *registry.Outcome) ([]*core.Record, error) {
	e := l.applying[0]
	l.at, l.applying = place{index: e.Index, term: e.Term, chain: e.Chain}, l.applying[1:]
	l.backlog = append(l.backlog, out.Records...)
	if out.Revision <= l.shownTo {
		return nil, nil
	}
	return out.Records, nil
}

func (l *Log) Settled() (*log.Checkpoint, error) {
	l.settleBacklog()
	if l.holding && len(l.backlog) > 0 && l.publishAfter == core.Never && l.slots[callPublish].id == 0 {
		l.publishAfter = l.env.Now.Add(l.env.Config.HeartbeatInterval / 2)
	}
	if g := l.env.Registry; l.markAt == core.Never && (g.NextFence() > l.mark.NextFence || uint64(g.NextSession()) > l.mark.NextSession) {
		l.markAt = l.env.Now.Add(l.env.Config.HeartbeatInterval)
	}
	return nil, nil
}

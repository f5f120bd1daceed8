package log

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// Log is the ordered log under a replica. What becomes true only when something is durable
// takes two steps: Ready adds it to what is persisted and sent, and Advance follows when
// that is done.
type Log interface {
	// Step handles an input for the log: a message, a notice, an answer.
	Step(in *Input) (Progress, error)
	// Tick does what is due at the replica's current time.
	Tick() Progress
	Deadline() core.Time
	Lead() Lead
	// TermBegan and TermEnded follow when the replica has begun or ended its own term as
	// registrar. TermBegan returns a time after which no former registrar confirmed its lead.
	TermBegan() (former core.Time)
	TermEnded()
	// Propose appends an entry. An error means that it was not accepted.
	Propose(data []byte) error
	// ConfirmLead starts a check that proves that this replica still leads. ConfirmRead asks
	// where the log ends. The answers come in a Progress.
	ConfirmLead(check uint64)
	ConfirmRead(id uint64)
	// NextBeat is when this registrar's next heartbeat leaves; not after now: in this turn.
	NextBeat() core.Time
	// HandOver tries to make another replica registrar, 0: any. It is called repeatedly
	// until that has succeeded.
	HandOver(to core.NodeID)
	HasReady() bool
	Ready(rd *Ready) error
	Advance() (Progress, error)
	// Applied handles the outcome of an entry, and returns those of its records that no
	// earlier life has shown. Settled is called after all entries were applied; it returns
	// the checkpoint that is due, or nil.
	Applied(index uint64, out *registry.Outcome) ([]*core.Record, error)
	Settled() (*Checkpoint, error)
	// AppliedTo is the index of the newest applied entry. After a jump it differs from the
	// registry's revision.
	AppliedTo() uint64
	// Doubtful reports whether this copy may hold something that the log has lost. Nothing
	// is answered from it then.
	Doubtful() bool
	Status() Status

	// Members are those of a log that the replicas keep themselves; a log in a store has
	// none.
	Members() registry.Members
	// Reachable lists the replicas that answered this registrar within an election timeout.
	Reachable() []uint64
	// ChangeNodes takes the registrar's next step towards the nodes that the registry asks
	// for. handOver: another replica must become registrar first.
	ChangeNodes() (handOver bool)
}

// Lead is who leads the log as far as this replica knows.
type Lead struct {
	Leader core.NodeID // 0: nobody
	Term   uint64      // the latest that is known
	Own    bool        // this replica leads
}

// Progress is what became true in the log. Handle the fields in this order.
type Progress struct {
	// Heard says that another registrar gave a sign of life.
	Heard bool
	// Twin says that a registrar with this replica's id, which is not this life of it, gave a sign of life.
	Twin     bool
	Messages []Message
	// Restored is a state that replaces the replica's own; nil: none. ShownTo is not 0 only
	// for the first state that this life reads from a store: an earlier life has shown its
	// records up to that revision.
	Restored *registry.Registry
	ShownTo  uint64
	// Lead is as it was when Entries were committed.
	Lead    Lead
	Entries []Entry // committed, in order
	// Check is the latest check of the lead that was confirmed, 0: none. Reads says where
	// the log ended when it was asked.
	Check uint64
	Reads []ReadAnswer
}

// Entry is one committed entry of the log.
type Entry struct {
	Index, Term uint64
	Data        []byte
	// Members are the log's members before and after an entry that changes them; nil: the
	// entry holds commands.
	Members *[2]registry.Members
}

// ReadAnswer answers ConfirmRead: the log ended at Index.
type ReadAnswer struct{ ID, Index uint64 }

// Status is what a log reports about itself.
type Status struct {
	Committed              uint64
	Campaigns, Checkpoints uint64 // since the start
	NotReady               Doubt
	Nodes                  []NodeProgress
	Recovering             bool // see [Damage]
	Pace                   Pace // the latest of the registrar
	// Backoff is the shortest heartbeat interval that this replica's recent pauses and slow writes allow. It is 0 without any.
	Backoff time.Duration
}

// Env is the state of the replica that its log reads and never changes.
type Env struct {
	Config   Config
	Rand     *rand.Rand
	Now      core.Time
	Wall     int64  // the wall clock, for entries proposed in this turn
	Life     uint64 // distinguishes requests of this life of the process from earlier ones
	Registry *registry.Registry
	// Slack is added to the timeouts after which a registrar steps down. It is 0 unless this replica is short of CPU time.
	Slack time.Duration
	// SharedSlack is added to the timeouts that elect another registrar. It equals Slack, but is 0 while the other replicas keep up.
	SharedSlack time.Duration

	// The log's term, as the replica has noted it.
	Lead     core.NodeID
	Term     uint64
	Leading  bool
	TermOpen bool // the first entry of this replica's own term is applied
}

func (e *Env) MintID() string { return core.UUID(e.Rand.Uint64(), e.Rand.Uint64()) }

// NodeName is what the registry calls a node, or else the configuration.
func (e *Env) NodeName(id core.NodeID) string {
	return cmp.Or(e.Registry.NodeTable()[uint64(id)].GetName(), e.Config.VoterName(id))
}

// OlderNodes returns those of the nodes that may be unable to follow the raise of an outdated registry, without this one.
func (e *Env) OlderNodes(nodes []core.NodeID) []core.NodeID {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(nodes))), func(id core.NodeID) bool {
		return id == e.Config.ID || !e.Registry.MayBeOutdated(id)
	})
}

// Own completes a command that this replica proposes itself.
func (e *Env) Own(c *logpb.Command) *logpb.Command {
	c.RequestId = e.Config.Name + "/" + e.MintID()
	c.Base = e.Registry.Revision()
	c.CorrelationId = e.MintID()
	c.Actor = e.Config.Name
	return c
}

// Ready is what must be made durable, and then sent.
type Ready struct {
	// Early may be sent before Batch is durable: new entries, or word of them, so that the others
	// write while this replica writes, too.
	Early []Message
	// Batch must be durable before any of Messages is sent, any of Calls is made,
	// and before Advance is called.
	Batch    Batch
	Messages []Message
	Calls    []store.Call
}

// NodeProgress is what the registrar knows of a node of the log.
type NodeProgress struct {
	ID    core.NodeID
	Match uint64 // the newest entry that it is known to have
	// Active says that it answered within an election timeout.
	Active bool
	// Waits says why the next step of its change must wait; empty: it need not.
	Waits string
}

package log

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

// Input is one thing that arrived. Exactly one field is set.
type Input struct {
	Message     *Message         // from another replica
	Member      *MemberInput     // from an attached member
	Detached    core.ConnID      // a member's connection ended
	Broken      core.ConnID      // a member's connection ended, though neither side closed it
	Gossip      *core.GossipNews // what gossip says of a member
	Request     *RequestInput    // from a local caller
	Read        *ReadInput       // a local caller wants to read what is committed now
	Unreachable core.NodeID      // sending to this replica failed
	Store       *store.Reply     // the external store answered
	Taken       *CheckpointTaken // a checkpoint was taken: the result of its Take
	Removed     bool             // another node says that this one was removed from the cluster
	HandOver    bool             // give the log to another replica, before a shutdown
	Replan      bool             // the [Planner] has news
	Repair      uint64           // the external store is damaged, and needs a snapshot with this index; see [store.Damage]

	BootstrapHold *string // replaces [Config.BootstrapHold]
}

// MemberInput is a message that came over a member's connection.
type MemberInput struct {
	Conn    core.ConnID
	Message core.MemberMessage
}

// RequestInput is a command of a local caller. One RequestDone with the same Tag answers it,
// at the latest when the configured MaxElectionWindow has passed.
type RequestInput struct {
	Tag     uint64
	Command *logpb.Command
}

// ReadInput asks for a linearizable read, answered by one ReadDone.
type ReadInput struct {
	Tag uint64
}

// Message is what one replica tells another. It may be lost, delayed, repeated or reordered.
type Message struct {
	From, To core.NodeID
	Conn     core.ConnID // the member's, at its replica: a Keepalive came over it, and its Ack returns there
	Pace     Pace        // of a registrar that sends a Raft message
	// Overloaded is set by a registrar that is short of CPU time; see [Env.Slack].
	Overloaded bool
	// KeepsUp is set by any replica that has enough CPU time. LagsAlone is set by one that has not, and knows of no other
	// such replica. Older releases set neither.
	KeepsUp, LagsAlone bool

	// Exactly one of these is set.
	Raft      *raftpb.Message
	Proposal  []*logpb.Command // for the registrar; others drop it
	Keepalive *core.Keepalive  // for the registrar, as the member sent it; ViewPosition does not travel
	Ack       *core.Ack        // from the registrar
	Suspicion core.SessionID   // for the registrar: the connection of this session broke
	Founding  *Founding
	Written   *Written
}

// Written tells the other replicas that the log in the store has grown, so that they look at once.
type Written struct {
	Last uint64 // its newest entry
}

// Package nodewire is not for use outside this module. It converts the messages between nodes (nodepb), and refuses
// those that raft would panic on.
package nodewire

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/nodepb"
)

func nodeClaims(claims []core.Claim) (out []*nodepb.Claim) {
	for _, c := range claims {
		out = append(out, &nodepb.Claim{Scope: c.Scope, Fence: c.Fence})
	}
	return out
}

func claimsFromNode(claims []*nodepb.Claim) (out []core.Claim) {
	for _, c := range claims {
		out = append(out, core.Claim{Scope: c.GetScope(), Fence: c.GetFence()})
	}
	return out
}

// EncodeMessage converts m for sending. It refuses what ReadMessage would refuse.
func EncodeMessage(m *log.Message) (*nodepb.Message, error) {
	if err := check(m); err != nil {
		return nil, err
	}
	out := &nodepb.Message{From: uint64(m.From), To: uint64(m.To), Overloaded: m.Overloaded, KeepsUp: m.KeepsUp, LagsAlone: m.LagsAlone}
	var err error
	switch {
	case m.Raft != nil:
		out.Kind, err = encodeRaft(m.Raft)
		out.HeartbeatUs, out.RoundTripUs = microseconds(m.Pace.Heartbeat), microseconds(m.Pace.RoundTrip)
	case m.Proposal != nil:
		out.Kind, err = encodeProposal(m.Proposal)
	case m.Keepalive != nil:
		k := m.Keepalive
		out.Kind = &nodepb.Message_Keepalive{Keepalive: &nodepb.Keepalive{
			Session: uint64(k.Session), Number: k.Number, Conn: uint64(m.Conn), Claims: nodeClaims(k.Claims),
			Cursor: k.Cursor, Seen: nodeClaims(k.Seen), Led: nodeClaims(k.Led)}}
	case m.Suspicion != 0:
		out.Kind = &nodepb.Message_Suspicion{Suspicion: &nodepb.Suspicion{Session: uint64(m.Suspicion)}}
	case m.Founding != nil:
		f := m.Founding
		out.Kind = &nodepb.Message_Founding{Founding: &nodepb.Founding{Life: f.Life, Answer: f.Answer, Stage: nodepb.Founding_Stage(f.Stage), Term: f.Term, Index: f.Index}}
	case m.Written != nil:
		out.Kind = &nodepb.Message_Written{Written: &nodepb.Written{Last: m.Written.Last}}
	case m.Ack != nil:
		out.Kind = &nodepb.Message_Ack{Ack: &nodepb.Ack{Session: uint64(m.Ack.Session), Number: m.Ack.Number, Conn: uint64(m.Conn)}}
	}
	return out, err
}

func microseconds(d time.Duration) uint32 {
	return uint32(min(max(d.Microseconds(), 0), math.MaxUint32)) //nolint:gosec // bounded
}

func encodeRaft(m *raftpb.Message) (*nodepb.Message_Raft, error) {
	data, err := proto.Marshal(m)
	if err != nil {
		return nil, core.Invalid("raft", "%v", err)
	}
	return &nodepb.Message_Raft{Raft: data}, checkRaftSize(m, len(data))
}

func encodeProposal(commands []*logpb.Command) (*nodepb.Message_Proposal, error) {
	out := &nodepb.Proposal{Commands: make([][]byte, 0, len(commands))}
	for i, c := range commands {
		data, err := proto.Marshal(c)
		if err != nil {
			return nil, core.Invalid(command(i), "%v", err)
		}
		out.Commands = append(out.Commands, data)
	}
	return &nodepb.Message_Proposal{Proposal: out}, checkProposal(out)
}

// ReadMessage reads a message of another node, which follows its length. An error is a *core.Error, unless
// reading failed or the length is no varint.
func ReadMessage(in *bufio.Reader) (log.Message, error) {
	data, err := readFrame(in)
	if err != nil {
		return log.Message{}, err
	}
	m := &nodepb.Message{}
	if err := proto.Unmarshal(data, m); err != nil {
		return log.Message{}, core.Invalid("message", "%v", err)
	}
	return decodeMessage(m)
}

// readFrame returns the bytes that follow a length; they are valid until the next read. A frame that fits
// the reader's buffer is not copied. A larger one gets room for at most eight times what has arrived of it:
// protodelim would allocate whatever is announced.
func readFrame(in *bufio.Reader) ([]byte, error) {
	size, err := binary.ReadUvarint(in)
	if err != nil {
		return nil, err
	}
	if size > wire.MaxMessageBytes {
		return nil, core.Invalid("message", "has %d bytes, at most %d are allowed", size, wire.MaxMessageBytes)
	}
	data, err := in.Peek(min(int(size), in.Size()))
	_, _ = in.Discard(len(data)) // they are buffered, so nothing is read
	for err == nil && len(data) < int(size) {
		more := make([]byte, min(int(size), 8*len(data)))
		_, err = io.ReadFull(in, more[copy(more, data):])
		data = more
	}
	return data, err
}

func decodeMessage(m *nodepb.Message) (log.Message, error) {
	out := log.Message{From: core.NodeID(m.GetFrom()), To: core.NodeID(m.GetTo()), Overloaded: m.GetOverloaded(), KeepsUp: m.GetKeepsUp(), LagsAlone: m.GetLagsAlone()}
	var err error
	switch k := m.GetKind().(type) {
	case *nodepb.Message_Raft:
		out.Raft, err = decodeRaft(k.Raft)
		out.Pace.Heartbeat = time.Duration(m.GetHeartbeatUs()) * time.Microsecond
		out.Pace.RoundTrip = time.Duration(m.GetRoundTripUs()) * time.Microsecond
	case *nodepb.Message_Proposal:
		out.Proposal, err = decodeProposal(k.Proposal)
	case *nodepb.Message_Keepalive:
		out.Conn = core.ConnID(k.Keepalive.GetConn())
		out.Keepalive = &core.Keepalive{Session: core.SessionID(k.Keepalive.GetSession()), Number: k.Keepalive.GetNumber(),
			Cursor: k.Keepalive.GetCursor(), Claims: claimsFromNode(k.Keepalive.GetClaims()), Seen: claimsFromNode(k.Keepalive.GetSeen()),
			Led: claimsFromNode(k.Keepalive.GetLed())}
	case *nodepb.Message_Suspicion:
		out.Suspicion = core.SessionID(k.Suspicion.GetSession())
	case *nodepb.Message_Founding:
		f := k.Founding
		out.Founding = &log.Founding{Life: f.GetLife(), Answer: f.GetAnswer(), Stage: log.FoundingStage(f.GetStage()), Term: f.GetTerm(), Index: f.GetIndex()}
	case *nodepb.Message_Written:
		out.Written = &log.Written{Last: k.Written.GetLast()}
	case *nodepb.Message_Ack:
		out.Conn = core.ConnID(k.Ack.GetConn())
		out.Ack = &core.Ack{Session: core.SessionID(k.Ack.GetSession()), Number: k.Ack.GetNumber()}
	}
	if err != nil {
		return log.Message{}, err
	}
	return out, check(&out)
}

func decodeRaft(data []byte) (*raftpb.Message, error) {
	m := &raftpb.Message{}
	if err := proto.Unmarshal(data, m); err != nil {
		return nil, core.Invalid("raft", "%v", err)
	}
	return m, checkRaftSize(m, len(data))
}

func decodeProposal(p *nodepb.Proposal) ([]*logpb.Command, error) {
	if err := checkProposal(p); err != nil {
		return nil, err
	}
	out := make([]*logpb.Command, 0, len(p.GetCommands()))
	for i, data := range p.GetCommands() {
		c := &logpb.Command{}
		if err := proto.Unmarshal(data, c); err != nil {
			return nil, core.Invalid(command(i), "%v", err)
		}
		out = append(out, c)
	}
	return out, nil
}

// check holds for what is sent and for what is received.
func check(m *log.Message) error {
	switch {
	case m.From == 0:
		return core.Invalid("from", "is 0, want the sender's node id")
	case m.To == 0:
		return core.Invalid("to", "is 0, want the receiver's node id")
	case m.From == m.To:
		return core.Invalid("to", "is the sender itself, node %d", m.From)
	case m.Raft != nil:
		return checkRaft(m.Raft, m.From, m.To)
	case m.Keepalive != nil:
		k := m.Keepalive
		return cmp.Or(wire.CheckKeepalive("keepalive", k.Session, k.Number), wire.CheckClaims("keepalive.claims", k.Claims),
			wire.CheckClaims("keepalive.seen", k.Seen), wire.CheckClaims("keepalive.led", k.Led))
	case m.Ack != nil:
		return wire.CheckKeepalive("ack", m.Ack.Session, m.Ack.Number)
	case m.Founding != nil && (m.Founding.Stage < log.FoundingNew || m.Founding.Stage > log.FoundingOver):
		return core.Invalid("founding.stage", "is %d, want %d to %d", m.Founding.Stage, log.FoundingNew, log.FoundingOver)
	case m.Proposal == nil && m.Suspicion == 0 && m.Founding == nil && m.Written == nil:
		return core.Invalid("kind", "is unset or of a newer version, want raft, proposal, keepalive, ack, suspicion, founding or written")
	}
	return nil
}

// checkProposal checks the encoded commands, before any is decoded. Whether a command is
// valid and its kind known is for the registry to decide.
func checkProposal(p *nodepb.Proposal) error {
	n := len(p.GetCommands())
	if n == 0 || n > core.MaxBatch {
		return core.Invalid("proposal.commands", "has %d commands, want 1 to %d", n, core.MaxBatch)
	}
	total := 0
	for i, c := range p.Commands {
		if len(c) == 0 || len(c) > core.MaxCommandBytes {
			return core.Invalid(command(i), "has %d bytes, want 1 to %d", len(c), core.MaxCommandBytes)
		}
		total += len(c)
	}
	if total > core.MaxBatchBytes {
		return core.Invalid("proposal.commands", "have %d bytes together, at most %d are allowed", total, core.MaxBatchBytes)
	}
	return nil
}

func command(i int) string { return fmt.Sprintf("proposal.commands[%d]", i) }

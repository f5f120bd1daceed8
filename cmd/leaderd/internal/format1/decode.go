package format1

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/logpb"
)

// The old messages have the encoding of today's, except for Snapshot and Resign.

// field is one encoded field of a message.
type field struct {
	number protowire.Number
	kind   protowire.Type
	value  []byte // without the tag
}

func (f field) bytes() []byte {
	b, _ := protowire.ConsumeBytes(f.value) // splitFields has checked the length
	return b
}

func (f field) uint() uint64 {
	n, _ := protowire.ConsumeVarint(f.value)
	return n
}

// appendAs appends the field to an encoded message under the given number.
func (f field) appendAs(message []byte, number protowire.Number) []byte {
	return append(protowire.AppendTag(message, number, f.kind), f.value...)
}

func splitFields(message []byte) (fields []field, err error) {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil, protowire.ParseError(size)
		}
		_, _, tag := protowire.ConsumeTag(message)
		fields, message = append(fields, field{number, kind, message[tag:size]}), message[size:]
	}
	return fields, nil
}

// stateFields maps the field numbers of the old Snapshot to those of [logpb.State].
var stateFields = map[protowire.Number]protowire.Number{
	1: 1, 2: 2, 3: 3, 4: 4, 5: 5, 6: 16, 7: 17, 8: 6, 9: 7, 11: 11, 12: 12, 13: 13, 14: 14, 15: 15, 16: 20,
	18: 24, 19: 25, 20: 26, 21: 27, 23: 18, 24: 19, 25: 28, 26: 29,
}

// The fields of the old Snapshot that are maps today, or gone.
const (
	fieldCordoned     = 10
	fieldVersions     = 17
	fieldHash         = 22
	fieldDraining     = 27
	fieldObserved     = 28
	fieldNodes        = 29
	fieldRemovedNames = 30
	fieldRemovedIDs   = 31
)

// newState returns the state before the first entry.
func newState() *logpb.State {
	return &logpb.State{
		Format: 1, NextFence: 1, NextSession: 1, NextAuditSeq: 1, ActiveVersion: 1, Forming: true, Formation: 1,
		Cordoned: map[string]bool{}, Draining: map[string]bool{}, Observed: map[string]*logpb.Observation{},
		Nodes: map[uint64]*logpb.Node{}, RemovedNodes: map[string]uint64{}, Versions: map[uint64]uint32{},
	}
}

// decodeSnapshot converts an old Snapshot. Empty data is the state before the first entry.
func decodeSnapshot(data []byte) (*logpb.State, error) {
	s := newState()
	fields, err := splitFields(data)
	if err != nil || len(fields) == 0 {
		return s, err
	}
	var renumbered, removedIDs []byte
	var removed []string
	for _, f := range fields {
		switch f.number {
		case fieldCordoned:
			s.Cordoned[string(f.bytes())] = true
		case fieldDraining:
			s.Draining[string(f.bytes())] = true
		case fieldVersions:
			a := &logpb.AnnounceVersion{}
			err = proto.Unmarshal(f.bytes(), a)
			s.Versions[a.Replica] = a.MaxVersion
		case fieldObserved:
			o := &logpb.Observation{}
			err = proto.Unmarshal(f.bytes(), o)
			s.Observed[o.MemberId] = o
		case fieldNodes:
			n := &logpb.Node{}
			err = proto.Unmarshal(f.bytes(), n)
			s.Nodes[n.Id] = n
		case fieldRemovedNames:
			removed = append(removed, string(f.bytes()))
		case fieldRemovedIDs:
			removedIDs = append(removedIDs, f.bytes()...)
		case fieldHash:
		default:
			if stateFields[f.number] == 0 {
				return nil, fmt.Errorf("it has the unknown field %d", f.number)
			}
			renumbered = f.appendAs(renumbered, stateFields[f.number])
		}
		if err != nil {
			return nil, err
		}
	}
	for _, name := range removed {
		id, size := protowire.ConsumeVarint(removedIDs)
		if size < 0 {
			return nil, fmt.Errorf("the removed node %q has no id", name)
		}
		s.RemovedNodes[name], removedIDs = id, removedIDs[size:]
	}
	s.Format, s.Forming = 0, false // zero values are not encoded
	if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(renumbered, s); err != nil {
		return nil, err
	}
	if s.Format != 1 {
		return nil, fmt.Errorf("it has the unknown format %d", s.Format)
	}
	return s, nil
}

// decodeEntry converts an old Entry.
func decodeEntry(data []byte) (*logpb.Entry, error) {
	const fieldWall, fieldCommands = 2, 3
	fields, err := splitFields(data)
	e := &logpb.Entry{}
	for _, f := range fields {
		switch f.number {
		case fieldWall:
			e.WallNs = int64(f.uint()) //nolint:gosec // the encoding of an int64
		case fieldCommands:
			c, err := decodeCommand(f.bytes())
			if err != nil {
				return nil, err
			}
			e.Commands = append(e.Commands, c)
		}
	}
	return e, err
}

func decodeCommand(data []byte) (*logpb.Command, error) {
	const fieldResign, lastField = 17, 30
	fields, err := splitFields(data)
	if err != nil {
		return nil, err
	}
	c := &logpb.Command{}
	var unchanged []byte
	for _, f := range fields {
		switch {
		case f.number > lastField:
			return nil, fmt.Errorf("a command has the unknown field %d", f.number)
		case f.number == fieldResign:
			resign, err := decodeResign(f.bytes())
			if err != nil {
				return nil, err
			}
			c.Kind = &logpb.Command_Resign{Resign: resign}
		default:
			unchanged = f.appendAs(unchanged, f.number)
		}
	}
	if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(unchanged, c); err != nil {
		return nil, err
	}
	if c.Kind == nil {
		return nil, errors.New("a command is of an unknown kind")
	}
	return c, nil
}

// decodeResign converts an old Resign, which gave up exactly one leadership.
func decodeResign(data []byte) (*logpb.Resign, error) {
	const fieldSession, fieldScope, fieldFence = 1, 2, 3
	fields, err := splitFields(data)
	r := &logpb.Resign{GivenUp: []*logpb.Leadership{{}}}
	for _, f := range fields {
		switch f.number {
		case fieldSession:
			r.Session = f.uint()
		case fieldScope:
			r.GivenUp[0].Scope = string(f.bytes())
		case fieldFence:
			r.GivenUp[0].Fence = f.uint()
		}
	}
	return r, err
}

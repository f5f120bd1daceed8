package backup

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const (
	// maxState is more than the encoded state can have, in bytes.
	maxState = core.MaxSnapshotBytes + 16
	// maxRecord is several times what an audit record with the longest texts and labels has, in bytes.
	maxRecord = 64 << 10
	// maxStoredHistory leaves room for the records of one entry beyond the history's limit.
	maxStoredHistory = core.MaxHistory + core.MaxScopes
)

// maxElements returns how many elements a list or map can have, added up over the whole state. An empty message takes
// two bytes in a file but hundreds in memory, so a limit on bytes is not enough.
func maxElements(field protoreflect.FieldDescriptor) int {
	switch string(field.Parent().Name()) + "." + string(field.Name()) {
	case "State.scopes":
		return core.MaxScopes
	case "State.sessions":
		return core.MaxSessions
	case "State.history":
		return maxStoredHistory
	case "Session.stands":
		return core.MaxSessionBytes / 32 // the registry charges at least that much for a candidacy
	case "Selector.labels":
		return core.MaxSessionBytes / 7 // the size of the shortest label
	case "ScopeSpec.labels":
		return core.MaxScopes * core.MaxLabels
	case "Record.labels":
		return core.MaxHistory * core.MaxLabels
	}
	if field.Message() == nil {
		return core.MaxAskBytes // numbers take little memory
	}
	return 2 * core.MaxScopes
}

// checkCounts refuses an encoded snapshot that has more of anything than a registry can hold, without decoding it. It
// leaves malformed data to the decoder, which stops at the same place.
func checkCounts(snapshot []byte) error {
	counts := elementCounts{}
	state := (&logpb.Snapshot{}).ProtoReflect().Descriptor().Fields().ByName("state").Number()
	return eachField(snapshot, func(number protowire.Number, value []byte) error {
		if number != state {
			return nil
		}
		return counts.add((&logpb.State{}).ProtoReflect().Descriptor(), value)
	})
}

type elementCounts map[protoreflect.FieldDescriptor]int

func (c elementCounts) add(message protoreflect.MessageDescriptor, data []byte) error {
	return eachField(data, func(number protowire.Number, value []byte) error {
		field := message.Fields().ByNumber(number)
		if field == nil {
			return nil
		}
		if field.Cardinality() == protoreflect.Repeated {
			c[field] += elementsIn(field, value)
			if limit := maxElements(field); c[field] > limit {
				return fmt.Errorf("it has more than the %d %s that a registry can hold", limit, field.Name())
			}
		}
		if field.Message() == nil {
			return nil
		}
		return c.add(field.Message(), value)
	})
}

// elementsIn returns how many elements one occurrence of a repeated field holds. Numbers may be packed.
func elementsIn(field protoreflect.FieldDescriptor, value []byte) (n int) {
	if !field.IsPacked() {
		return 1
	}
	for _, b := range value {
		if b < 0x80 { // the last byte of a varint
			n++
		}
	}
	return max(n, 1)
}

// eachField visits the fields of an encoded message. The value is nil unless the field is length-delimited.
func eachField(data []byte, visit func(number protowire.Number, value []byte) error) error {
	for {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			return nil
		}
		var value []byte
		if kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(data)
			value, _ = protowire.ConsumeBytes(data[tag:])
		}
		if err := visit(number, value); err != nil {
			return err
		}
		data = data[size:]
	}
}

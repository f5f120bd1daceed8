// Package codec turns the messages between replicas into bytes, for programs that run package
// [github.com/omnirelay/leadership/core/replica] over their own network. The format is that of leaderd, so replicas of
// different releases understand each other as its nodes do.
//
// The network may lose, repeat and reorder messages, but must not alter them, and must authenticate the sender that
// [log.Message.From] names. A message with a snapshot can be as large as [wire.MaxMessageBytes], plus a few bytes for its length.
//
// The messages between a member and its replica are those of the gRPC API. Convert them with [wire.AttachRequestOf],
// [wire.MemberMessageOf], [wire.AttachResponseOf] and [wire.ReplicaMessageFrom], and encode them with Protobuf.
// Package encoding/json can encode what a disk stores, a [log.Batch] or the [log.Boot] that batches add up to.
//
// The program in examples/core does all three.
package codec

import (
	"bufio"
	"bytes"
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/nodewire"
)

// Marshal encodes a message that a replica has emitted. It refuses what [Unmarshal] would refuse.
func Marshal(m *log.Message) ([]byte, error) {
	encoded, err := nodewire.EncodeMessage(m)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	_, err = protodelim.MarshalTo(&out, encoded)
	return out.Bytes(), err
}

// Unmarshal decodes one result of [Marshal] for [log.Input.Message], and does not keep data. It returns a [*core.Error] if the message
// is incomplete, malformed, too large, or of a kind that only a later release knows. Drop such a message.
func Unmarshal(data []byte) (*log.Message, error) {
	if size, n := binary.Uvarint(data); n <= 0 || size != uint64(len(data)-n) || size > wire.MaxMessageBytes {
		return nil, core.Invalid("message", "has %d bytes, which are not one whole message of at most %d; pass exactly what Marshal returned", len(data), wire.MaxMessageBytes)
	}
	m, err := nodewire.ReadMessage(bufio.NewReaderSize(bytes.NewReader(data), len(data)))
	if err != nil {
		return nil, err
	}
	return &m, nil
}

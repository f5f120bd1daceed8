// Package logframe encodes the checksummed frames of which the files in a node's log directory are made.
package logframe

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"google.golang.org/protobuf/proto"
)

// HeaderBytes is the size of a header. A frame has a number, the length of its payload, a checksum of both, a
// checksum of all of it, and the payload. CRC-32C finds every damage within four consecutive bytes, and all
// but one in four billion of the rest.
const HeaderBytes = 8 + 4 + 4 + 4

// Kind says what a frame holds, and what its number means. The checksums begin with it, and a reader knows
// which number it wants, so that no frame can pose as another.
type Kind uint32

// The kinds of frame, each with the meaning of its number.
const (
	WAL           Kind = iota + 1 // one more than the frame before
	Snapshot                      // the index of the snapshot
	Audit                         // its offset in the file
	State                         // the schema
	Jump                          // 0
	SegmentHeader                 // the number of the segment's first frame
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	// ErrShort reports data that ends within a frame.
	ErrShort    = errors.New("the data is truncated")
	errChecksum = errors.New("the checksum does not match")
	errNumber   = errors.New("the frame has an unexpected sequence number")
)

func (k Kind) checksum(header, payload []byte) uint32 {
	return crc32.Update(crc32.Update(uint32(k), castagnoli, header[:12]), castagnoli, payload)
}

// Seal fills in the header of a frame whose payload lies behind it.
func (k Kind) Seal(frame []byte, number uint64) []byte {
	binary.BigEndian.PutUint64(frame, number)
	binary.BigEndian.PutUint32(frame[8:], uint32(len(frame)-HeaderBytes))
	binary.BigEndian.PutUint32(frame[12:], k.checksum(frame, nil))
	binary.BigEndian.PutUint32(frame[16:], k.checksum(frame, frame[HeaderBytes:]))
	return frame
}

// Header reads the header that data begins with.
func (k Kind) Header(data []byte) (number uint64, length int64, err error) {
	switch {
	case len(data) < HeaderBytes:
		return 0, 0, ErrShort
	case binary.BigEndian.Uint32(data[12:]) != k.checksum(data, nil):
		return 0, 0, errChecksum
	}
	return binary.BigEndian.Uint64(data), int64(binary.BigEndian.Uint32(data[8:])), nil
}

// Payload returns what the frame holds that data begins with. It shares the memory of data.
func (k Kind) Payload(data []byte, number uint64) ([]byte, error) {
	found, length, err := k.Header(data)
	switch {
	case err != nil:
		return nil, err
	case found != number:
		return nil, errNumber
	case length > int64(len(data)-HeaderBytes):
		return nil, ErrShort
	}
	payload := data[HeaderBytes:][:length]
	if binary.BigEndian.Uint32(data[16:]) != k.checksum(data, payload) {
		return nil, errChecksum
	}
	return payload, nil
}

// Encode returns the frame of a message.
func (k Kind) Encode(number uint64, m proto.Message) ([]byte, error) {
	frame, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, HeaderBytes), m)
	if err != nil {
		return nil, err
	}
	return k.Seal(frame, number), nil
}

// Decode reads the message of the frame that data begins with.
func (k Kind) Decode(data []byte, number uint64, m proto.Message) error {
	payload, err := k.Payload(data, number)
	if err != nil {
		return err
	}
	return proto.Unmarshal(payload, m)
}

package raftlog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"google.golang.org/protobuf/proto"
)

// Every file is made of frames. A frame has a number, the length of its payload, a checksum of both, a
// checksum of all of it, and the payload. CRC-32C finds every damage within four consecutive bytes, and all
// but one in four billion of the rest.
const frameHeader = 8 + 4 + 4 + 4

// kind says what a frame holds, and what its number means. The checksums begin with it, and a reader knows
// which number it wants, so that no frame can pose as another.
type kind uint32

const (
	walFrame      kind = iota + 1 // one more than the frame before
	snapshotFrame                 // the index of the snapshot
	auditFrame                    // its offset in the file
	stateFrame                    // the schema
	jumpFrame                     // 0
	headerFrame                   // the number of the segment's first frame
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	errShort    = errors.New("the data is truncated")
	errChecksum = errors.New("the checksum does not match")
	errNumber   = errors.New("the frame has an unexpected sequence number")
)

func (k kind) checksum(header, payload []byte) uint32 {
	return crc32.Update(crc32.Update(uint32(k), castagnoli, header[:12]), castagnoli, payload)
}

// seal fills in the header of a frame whose payload lies behind it.
func (k kind) seal(frame []byte, number uint64) []byte {
	binary.BigEndian.PutUint64(frame, number)
	binary.BigEndian.PutUint32(frame[8:], uint32(len(frame)-frameHeader))
	binary.BigEndian.PutUint32(frame[12:], k.checksum(frame, nil))
	binary.BigEndian.PutUint32(frame[16:], k.checksum(frame, frame[frameHeader:]))
	return frame
}

// header reads the header that data begins with.
func (k kind) header(data []byte) (number uint64, length int64, err error) {
	switch {
	case len(data) < frameHeader:
		return 0, 0, errShort
	case binary.BigEndian.Uint32(data[12:]) != k.checksum(data, nil):
		return 0, 0, errChecksum
	}
	return binary.BigEndian.Uint64(data), int64(binary.BigEndian.Uint32(data[8:])), nil
}

// payload returns what the frame holds that data begins with. It shares the memory of data.
func (k kind) payload(data []byte, number uint64) ([]byte, error) {
	found, length, err := k.header(data)
	switch {
	case err != nil:
		return nil, err
	case found != number:
		return nil, errNumber
	case length > int64(len(data)-frameHeader):
		return nil, errShort
	}
	payload := data[frameHeader:][:length]
	if binary.BigEndian.Uint32(data[16:]) != k.checksum(data, payload) {
		return nil, errChecksum
	}
	return payload, nil
}

// encode returns the frame of a message.
func (k kind) encode(number uint64, m proto.Message) ([]byte, error) {
	frame, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, frameHeader), m)
	if err != nil {
		return nil, err
	}
	return k.seal(frame, number), nil
}

// decode reads the message of the frame that data begins with.
func (k kind) decode(data []byte, number uint64, m proto.Message) error {
	payload, err := k.payload(data, number)
	if err != nil {
		return err
	}
	return proto.Unmarshal(payload, m)
}

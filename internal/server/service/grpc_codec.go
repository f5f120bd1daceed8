package service

import (
	"runtime"

	"google.golang.org/grpc/encoding"
	encodingproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/internal/auth/access"
)

// encodeReply counts a reply as its caller's until it is written out, or refuses it when too much waits for the
// caller already. grpc takes a message of any size from its handler at once, and keeps it for as long as its reader
// takes: without a count, whoever asks on and reads nothing fills the memory.
func encodeReply(reply proto.Message, caller access.Caller, limiter *access.Limiter) (mem.Buffer, error) {
	data, err := proto.Marshal(reply)
	if err != nil {
		return nil, err
	}
	release, err := limiter.Answer(caller, len(data))
	if err != nil {
		return nil, err
	}
	if len(data) > 0 {
		// grpc forgets what a connection that ends has not written. The collector does not.
		runtime.AddCleanup(&data[0], func(release func()) { release() }, release)
	}
	return mem.NewBuffer(&data, unread(release)), nil
}

// codec is that of Protocol Buffers, and passes on what is encoded already.
type codec struct{ encoding.CodecV2 }

// newCodec returns the codec of the gRPC server.
func newCodec() encoding.CodecV2 { return codec{encoding.GetCodecV2(encodingproto.Name)} }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if encoded, is := v.(mem.Buffer); is {
		return mem.BufferSlice{encoded}, nil
	}
	return c.CodecV2.Marshal(v)
}

// unread is told when grpc is done with a buffer. It pools none.
type unread func()

// Get makes a buffer, for the interface's sake.
func (unread) Get(length int) *[]byte {
	b := make([]byte, length)
	return &b
}

// Put gives the buffer's place back.
func (u unread) Put(*[]byte) { u() }

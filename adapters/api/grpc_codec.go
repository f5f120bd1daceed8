package api

import (
	"runtime"

	"google.golang.org/grpc/encoding"
	encodingproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/stream"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// encodedRecord is the event of a record, as gRPC sends it.
type encodedRecord struct {
	record *core.Record
	data   mem.SliceBuffer
}

// encodeEvent returns what is sent for an item. A record is encoded once for all who read it at about the same time.
func (s *Server) encodeEvent(to *subscriber, item registry.StreamItem) any {
	if item.Record == nil || !to.begun {
		return to.event(item).Proto()
	}
	kept := &s.encoded[item.Record.Seq%stream.Batch]
	if e := kept.Load(); e != nil && e.record == item.Record {
		return e.data
	}
	event := to.event(item).Proto()
	data, err := proto.Marshal(event)
	if err != nil {
		return event // grpc reports it
	}
	kept.Store(&encodedRecord{item.Record, data})
	return mem.SliceBuffer(data)
}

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

func newCodec() codec { return codec{encoding.GetCodecV2(encodingproto.Name)} }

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

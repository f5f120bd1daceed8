package streams

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Subscribe streams events until the reader leaves or stops reading, or the server ends.
func (s *Server) Subscribe(r *controlpb.LeadershipSubscribeRequest, out grpc.ServerStreamingServer[controlpb.LeadershipEvent]) error {
	who := &Subscriber{API: APIGRPC, Protocol: transport.Protocol(out.Context()), Scope: r.GetScope(), Renewals: r.GetIncludeRenewals()}
	switch {
	case r.GetFromRevision() > 0:
		who.Resume = &core.Cursor{Revision: r.GetFromRevision(), Ordinal: r.GetFromOrdinal()}
	case r.GetFromOrdinal() > 0:
		return core.Invalid("from_ordinal", "requires from_revision; send the revision and ordinal of an event, or neither")
	}
	header := metadata.MD{}
	if ms := r.GetHeartbeatMs(); ms > 0 {
		who.keepalive = time.Duration(ms) * time.Millisecond
		if who.keepalive < wire.MinHeartbeat || who.keepalive > wire.MaxHeartbeat {
			return core.Invalid("heartbeat_ms", "is %d; send %d to %d, or 0 for no heartbeats",
				ms, wire.MinHeartbeat.Milliseconds(), wire.MaxHeartbeat.Milliseconds())
		}
		header.Set(wire.HeartbeatHeader, Milliseconds(who.keepalive))
	}
	return s.Admit(out.Context(), who, func(ctx context.Context) error {
		if err := out.SendHeader(metadata.Join(header, s.AddressesHeader())); err != nil { // the first event may be long in coming
			return err
		}
		return WithWriteTimeout(ctx, out, s.o.WriteTimeout, func(ctx context.Context, sendMessages func([]any) error) error {
			return s.sendEventMessages(ctx, who, sendMessages)
		})
	})
}

// sendEventMessages sends a subscriber's events and heartbeats as gRPC messages.
func (s *Server) sendEventMessages(ctx context.Context, who *Subscriber, sendMessages func([]any) error) error {
	return s.SendEvents(ctx, who, func(items []registry.StreamItem) error {
		if len(items) == 0 && who.keepalive > 0 {
			return sendMessages([]any{wire.Heartbeat()})
		}
		batch := make([]any, len(items))
		for i, item := range items {
			batch[i] = s.encodeEvent(who, item)
		}
		bulk.Release(ctx)
		return sendMessages(batch)
	})
}

// keptEncodings is how many events stay encoded: enough for readers that are thousands of shards apart in a mass move.
const keptEncodings = 8192

// encodedRecord is the event of a record, as gRPC sends it.
type encodedRecord struct {
	record *core.Record
	data   mem.SliceBuffer
}

// encodeEvent returns what is sent for an item. A record is encoded once for all who read it at about the same time.
func (s *Server) encodeEvent(to *Subscriber, item registry.StreamItem) any {
	if item.Record == nil || !to.begun {
		return to.Event(item).Proto()
	}
	kept := &s.encoded[item.Record.Seq%keptEncodings]
	if e := kept.Load(); e != nil && e.record == item.Record {
		return e.data
	}
	event := to.Event(item).Proto()
	data, err := proto.Marshal(event)
	if err != nil {
		return event // grpc reports it
	}
	kept.Store(&encodedRecord{item.Record, data})
	return mem.SliceBuffer(data)
}

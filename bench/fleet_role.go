package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// startFleetZone starts workers that cost the nodes as much as routing ones do, but keep no routes and take no calls.
func (r *meshRole) startFleetZone() {
	debug.SetGCPercent(400) // on a full core, the workers would lose leases whatever the nodes do
	r.status.Served = make([]byte, r.Shards)
	certificates := value(transport.LoadCertificates(r.TLS, nil))
	for i := range r.Workers {
		w := &fleetWorker{meshWorker: meshWorker{meshRole: r, process: fmt.Sprint(r.Name, ".", i)}, certificates: certificates}
		go func() {
			<-r.ordered[orderOwn]
			r.supervise(client.Options{Process: w.process, Address: r.Control, Dial: w.dial}, w.own)
		}()
	}
}

type fleetWorker struct {
	meshWorker
	certificates *transport.Certificates
	client       atomic.Pointer[client.Client]
}

func (w *fleetWorker) own(ctx context.Context, c *client.Client) error {
	w.client.Store(c)
	set, err := shards.Open(ctx, c, meshService, w.Shards)
	if err != nil {
		return err
	}
	go set.Table()
	return set.Run(ctx, shards.Callbacks{Gained: w.gained, Lost: w.lost})
}

func (w *fleetWorker) dial(address string) (client.Conn, error) {
	conn, err := transport.NewChannel(transport.ChannelOptions{
		Address: address, Prefer: transport.OnlyHTTP2, MessageBytes: 4 << 20, HoldsLease: w.holdsLease,
		TLS: func() *tls.Config { return w.certificates.Client("") },
	})
	return routelessConn{conn}, err
}

func (w *fleetWorker) holdsLease() bool {
	c := w.client.Load()
	if c == nil {
		return false
	}
	s := c.Stats()
	return s.Renewals > 0 && s.SinceRenewal < core.DefaultTTL
}

// routelessConn removes the routes from the batches that it receives, before they are decoded.
type routelessConn struct{ client.Conn }

func (c routelessConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, o ...grpc.CallOption) (grpc.ClientStream, error) {
	if method == controlpb.LeadershipRouteService_FollowRoutes_FullMethodName {
		o = append(slices.Clip(o), grpc.ForceCodecV2(routelessCodec{encoding.GetCodecV2("proto")}))
	}
	return c.Conn.NewStream(ctx, d, method, o...)
}

type routelessCodec struct{ encoding.CodecV2 }

// Unmarshal keeps only the numbers and flags of a batch.
func (routelessCodec) Unmarshal(data mem.BufferSlice, m any) error {
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	var kept []byte
	for b := buffer.ReadOnlyData(); len(b) > 0; {
		_, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		if kind != protowire.BytesType {
			kept = append(kept, b[:n]...)
		}
		b = b[n:]
	}
	return proto.Unmarshal(kept, m.(proto.Message))
}

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// startFleetZone starts workers that cost the nodes as much as routing ones do, but keep no routes and take no calls.
func (r *meshRole) startFleetZone() {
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
	s, err := c.Conn.NewStream(ctx, d, method, o...)
	if err == nil && method == controlpb.LeadershipRouteService_FollowRoutes_FullMethodName {
		s = routelessStream{s}
	}
	return s, err
}

type routelessStream struct{ grpc.ClientStream }

// RecvMsg keeps only the numbers and flags of a batch.
func (s routelessStream) RecvMsg(m any) error {
	var raw emptypb.Empty
	if err := s.ClientStream.RecvMsg(&raw); err != nil {
		return err
	}
	var kept []byte
	for b := raw.ProtoReflect().GetUnknown(); len(b) > 0; {
		_, kind, n := protowire.ConsumeField(b)
		if kind != protowire.BytesType {
			kept = append(kept, b[:n]...)
		}
		b = b[n:]
	}
	return proto.Unmarshal(kept, m.(proto.Message))
}

package main

import (
	"context"
	"crypto/tls"
	"log/slog"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const meshPattern = "shard/" + meshService + "/*"

// The greedy readers keep so many calls open on each node, which the default limits allow one caller.
const (
	greedyLists     = 20
	greedySnapshots = 10
	stuckSnapshots  = 10
)

// startRouter follows the shards' owners, and does nothing else. It uses only its endpoints, which are TCP proxies.
func (r *meshRole) startRouter() {
	c := value(client.New(client.Options{Endpoints: r.Endpoints, OnlyEndpoints: true, TLS: r.TLS, Prefer: transport.OnlyHTTP2}))
	table := route.Follow(context.Background(), c, meshPattern)
	r.owners = func() map[string]int {
		byZone := map[string]int{}
		leaders, _ := table.Leaders()
		for _, leader := range leaders {
			zone, _, _ := strings.Cut(leader.Process, ".")
			byZone[zone]++
		}
		return byZone
	}
}

// startReaders starts the greedy readers, each on its own connection. They do not decode what they receive, because that
// would overload the clients' core instead of the nodes'.
func (r *meshRole) startReaders() {
	certificates := value(transport.LoadCertificates(r.TLS, nil))
	repeat := func(readers int, read func(*transport.Channel) error) {
		for i := range readers * len(r.Endpoints) {
			c := value(transport.NewChannel(transport.ChannelOptions{
				Address: r.Endpoints[i%len(r.Endpoints)], Prefer: transport.OnlyHTTP2, MessageBytes: 64 << 20,
				TLS: func() *tls.Config { return certificates.Client("") },
			}))
			go func() {
				for {
					if err := read(c); err != nil {
						slog.Warn("a read failed", "error", err)
						time.Sleep(100 * time.Millisecond)
					}
				}
			}()
		}
	}
	repeat(greedyLists, r.list)
	repeat(greedySnapshots, func(c *transport.Channel) error {
		return readEvents(c, r.Shards, func() { r.update(func(s *meshStatus) { s.Snapshots++ }) })
	})
	repeat(stuckSnapshots, func(c *transport.Channel) error { return readEvents(c, 1, func() { select {} }) })
}

func (r *meshRole) list(c *transport.Channel) error {
	err := c.Invoke(context.Background(), controlpb.LeadershipRegistryService_ListLeaders_FullMethodName, &controlpb.ListLeadersRequest{}, &emptypb.Empty{})
	if err == nil {
		r.update(func(s *meshStatus) { s.Lists++ })
	}
	return err
}

// readEvents subscribes to the shards, reads so many events of the snapshot, and calls then before it closes the stream.
func readEvents(c *transport.Channel, events int, then func()) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stream, err := controlpb.NewLeadershipControlServiceClient(c).Subscribe(ctx, &controlpb.LeadershipSubscribeRequest{Scope: meshPattern})
	for ; err == nil && events > 0; events-- {
		err = stream.RecvMsg(&emptypb.Empty{})
	}
	if err == nil {
		then()
	}
	return err
}

package direct_test

import (
	"log/slog"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/internal/server/inprocess"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The packages send their next keepalive when the last one is slow. If that took its answer away, they would never get a lease.
func TestOverlappingKeepalivesAreAcknowledged(t *testing.T) {
	withFleet(t, func(f *fleet) {
		member := controlpb.NewLeadershipMemberServiceClient(f.start(client.Options{}, "", far, 0).Client)
		opened, err := member.OpenSession(f.Context(), &controlpb.OpenSessionRequest{RequestId: "open", MemberId: "app", Ttl: durationpb.New(4 * time.Second)})
		if err != nil {
			f.Fatal(err)
		}
		var pending sync.WaitGroup
		for number := range uint64(3) {
			pending.Go(func() {
				if _, err := member.KeepAlive(f.limited(6*far), &controlpb.KeepAliveRequest{Session: opened.GetSession(), Number: number + 1}); err != nil {
					f.Errorf("keepalive %d: %v", number+1, err)
				}
			})
			<-time.After(far * 3 / 2)
		}
		pending.Wait()
	})
}

// The calls of a copy queue on its one connection to a far PostgreSQL, so a renewal can take over half the TTL.
func TestASlowKeepaliveIsAcknowledgedWhileItCanSaveTheLease(t *testing.T) {
	withFleet(t, func(f *fleet) {
		link := f.Link(time.Millisecond)
		o := client.Options{MemberID: "app", Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}
		c, err := direct.Start(f.Context(), direct.Options{Store: "memory", Open: link.Open, Member: o})
		if err != nil {
			f.Fatal(err)
		}
		f.Cleanup(process{c.Client, link}.exit)
		conn, err := c.Dial(inprocess.Endpoint) // the SDK would hide a refusal by repeating the call
		if err != nil {
			f.Fatal(err)
		}
		defer conn.Close()
		member := controlpb.NewLeadershipMemberServiceClient(conn)
		opened, err := member.OpenSession(f.Context(), &controlpb.OpenSessionRequest{RequestId: "open", MemberId: "app", Ttl: durationpb.New(4 * time.Second)})
		if err != nil {
			f.Fatal(err)
		}
		link.Set(memstore.Silent)
		time.AfterFunc(2300*time.Millisecond, func() { link.Set(memstore.Up) })
		if _, err := member.KeepAlive(f.Context(), &controlpb.KeepAliveRequest{Session: opened.GetSession(), Number: 1}); err != nil {
			f.Error(err)
		}
	})
}

package direct_test

import (
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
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

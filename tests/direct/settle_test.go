package direct_test

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

func TestOpenWaitsForASessionWithoutARenewalOnlyAfterItsTTL(t *testing.T) {
	const ttl = 4 * time.Second
	for after, waits := range map[time.Duration]bool{ttl / 4: false, 4 * ttl: true} {
		withFleet(t, func(f *fleet) {
			crashed := time.Now()
			p := f.holdJob(ttl, false)
			p.Set(memstore.Refusing)
			f.tasks.Go(p.exit)
			<-time.After(after - time.Since(crashed))
			began := time.Now()
			f.near(client.Options{})
			if took := time.Since(began); (took > ttl/2) != waits {
				f.Errorf("%v after the crash, a copy opens in %v", after, took)
			}
		})
	}
}

package etcd

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/omnirelay/leadership/core/store"
)

// Each write of a countdown gets a new etcd lease, because etcd does not replicate the renewal of one. The lease that it
// replaces is revoked.

const revokeWithin = 2 * time.Second

// countdown is the lease under which this client last wrote a cell.
type countdown struct {
	lease clientv3.LeaseID
	ends  time.Time
}

// grant returns an etcd lease for each duration of the countdowns. If it fails, the cell is written without one and stays
// until an observer stamps the session. It therefore leaves most of the call's time to the write.
func (s *server) grant(ctx context.Context, countdowns map[string]time.Duration) map[time.Duration]clientv3.LeaseID {
	if len(countdowns) == 0 {
		return nil
	}
	end, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(s.withToken(ctx)), time.Until(end)/3)
	defer cancel()
	endpoints := s.options.Endpoints
	c, err := s.connection(endpoints[s.member.Load()%uint32(len(endpoints))])
	if err != nil {
		return nil
	}
	leases := map[time.Duration]clientv3.LeaseID{}
	for _, d := range slices.Compact(slices.Sorted(maps.Values(countdowns))) {
		granted, err := pb.NewLeaseClient(c.ClientConn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(math.Ceil(d.Seconds()))})
		if err == nil {
			leases[d] = clientv3.LeaseID(granted.ID)
		}
	}
	return leases
}

// revokeReplaced follows a successful change. It revokes the leases on which that has left no cell.
func (s *server) revokeReplaced(c *store.Change, granted map[time.Duration]clientv3.LeaseID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, unused := time.Now(), map[clientv3.LeaseID]bool{}
	maps.DeleteFunc(s.countdowns, func(name string, old countdown) bool {
		replaced := c.Countdowns[name] != 0 || slices.ContainsFunc(c.Drop, func(d [2]string) bool { return d[0] <= name && name < d[1] })
		expired := now.After(old.ends) // so are the other cells of its lease, which is left to etcd
		if replaced && !expired {
			unused[old.lease] = true
		}
		return replaced || expired
	})
	for _, kept := range s.countdowns {
		delete(unused, kept.lease)
	}
	for name, d := range c.Countdowns {
		if granted[d] != 0 {
			s.countdowns[name] = countdown{granted[d], now.Add(d)}
		}
	}
	for id := range unused {
		if s.life.Err() == nil {
			s.background.Go(func() { s.revoke(id) })
		}
	}
}

func (s *server) revoke(id clientv3.LeaseID) {
	ctx, cancel := context.WithTimeout(s.withToken(s.life), revokeWithin)
	defer cancel()
	endpoints := s.options.Endpoints
	if c, err := s.connection(endpoints[s.member.Load()%uint32(len(endpoints))]); err == nil {
		_, _ = pb.NewLeaseClient(c.ClientConn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: int64(id)}) // otherwise it expires
	}
}

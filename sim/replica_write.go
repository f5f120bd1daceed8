package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/log"
	corereplica "github.com/omnirelay/leadership/core/replica"
)

// awaitDisk blocks the replica's loop for a part of a write. Meanwhile it renews leases, as a host does.
func (r *replica) awaitDisk(d time.Duration) {
	r.speed.diskTime += d
	end := r.w.Now + int64(d)
	for r.drive.Renews() && end-r.w.Now > int64(corereplica.RenewEvery) {
		r.Sleep(corereplica.RenewEvery)
		r.renew()
	}
	r.Sleep(time.Duration(end - r.w.Now))
}

// takeOnly removes the inputs that wanted accepts from the inbox, and returns them.
func (r *replica) takeOnly(wanted func(*log.Input) bool) (taken []log.Input) {
	r.Port()
	r.inbox = slices.DeleteFunc(r.inbox, func(in log.Input) bool {
		if !wanted(&in) {
			return false
		}
		taken = append(taken, in)
		return true
	})
	r.noteMessages(taken)
	return taken
}

// stallDisks makes the writes of all replicas wait, as when they share a volume.
func (n *nemesis) stallDisks(d time.Duration) {
	n.w.tracef("", "all disks stall for %v", d)
	for _, r := range n.w.replicas {
		r.slow++
		r.disk.stalledTo = max(r.disk.stalledTo, n.w.Now+int64(d))
		n.recover(&r.slow, d+r.disk.syncMax)
	}
}

package sim

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/external"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/core/registry"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// backupOneIn is the share of seeds that end with a backup, which costs as much as another replica.
const backupOneIn = 3

// checkBackup does, on copies, what `leaderd backup` and `leaderd restore` do. The restored registry must keep what a
// restore promises.
func (w *World) checkBackup() {
	if w.seed%backupOneIn != 0 && w.scenario.Spares == 0 {
		return
	}
	i := slices.IndexFunc(w.replicas, func(r *replica) bool {
		return r.status.Ready && r.core.Registry().Revision() == w.checks.reference.revision
	})
	if i < 0 {
		return
	}
	if g := w.backupOf(w.replicas[i]); g != nil {
		w.checkDamagedCopies(w.replicas[i], g)
		w.checkRestore(g)
	}
}

// backupOf takes a backup, which must equal the registry of the replica. It returns nil if there is none to use.
func (w *World) backupOf(r *replica) *registry.Registry {
	if w.checks.light || w.scenario.Limits != (registry.Limits{Batch: w.scenario.Limits.Batch}) { // the commands know only the default limits
		return nil
	}
	g, err := w.readBackup(r)
	switch live := r.core.Registry(); {
	case err != nil:
		w.checks.failf(check.RestorableProperty, "", "the log of %s cannot be read: %v", r.Name, err)
	case g != nil && (w.store == nil || g.Revision() == live.Revision()) && g.Hash() != live.Hash():
		w.checks.failf(check.RestorableProperty, "", "the backup of revision %d differs from %s at %d", g.Revision(), r.Name, live.Revision())
	default:
		return g
	}
	return nil
}

// readBackup reads the registry from a replica's disk, up to the entry that it applied last, or else from the store. It
// returns nil if the store has lost writes.
func (w *World) readBackup(r *replica) (*registry.Registry, error) {
	if w.store != nil {
		if w.store.lossy || w.store.main().lead() == nil {
			return nil, nil
		}
		reader, err := w.store.main().read()
		if err != nil {
			return nil, err
		}
		g, _, _ := reader.Registry()
		return g, nil
	}
	applied := r.core.Status().Applied
	entries := slices.DeleteFunc(slices.Clone(r.disk.entries), func(e *raftpb.Entry) bool { return e.GetIndex() > applied })
	g, _, last, err := raft.Read(log.Boot{Snapshot: r.disk.snapshot, Entries: entries}, transition.NextProtocol)
	if err == nil && last != applied {
		w.checks.failf(check.RestorableProperty, "", "the log of %s is read up to entry %d instead of %d", r.Name, last, applied)
	}
	return g, err
}

// damagedCopies is how many damaged copies of a log are read after a backup.
const damagedCopies = 4

// checkDamagedCopies damages copies of the store, or of a replica's snapshot. Reading one must fail, unless it gives the
// same registry as the original.
func (w *World) checkDamagedCopies(r *replica, whole *registry.Registry) {
	for i := range uint64(damagedCopies) {
		choice := w.seed/backupOneIn*damagedCopies + i
		original, damaged, err := whole, (*registry.Registry)(nil), error(nil)
		if w.store != nil {
			var reader *external.Reader
			reader, err = w.store.main().damagedCopy(choice).read()
			damaged, _, _ = reader.Registry()
		} else if data := r.disk.snapshot.GetData(); len(data) > 0 {
			if damaged, err = registry.ReadSnapshot(withFlippedBit(data, choice), transition.NextProtocol); err == nil {
				original, err = registry.ReadSnapshot(data, transition.NextProtocol)
			}
		}
		if err == nil && damaged != nil && damaged.Hash() != original.Hash() {
			w.checks.failf(check.RestorableProperty, "", "a damaged copy of revision %d is read as another registry, of revision %d",
				original.Revision(), damaged.Revision())
		}
	}
}

func withFlippedBit(data []byte, choice uint64) []byte {
	data = slices.Clone(data)
	data[choice*7919%uint64(len(data))] ^= 1 << (choice % 8)
	return data
}

// damagedCopy returns a copy of the server that lacks its head or one cell, or has a flipped bit in one cell.
func (v *storeServer) damagedCopy(choice uint64) *storeServer {
	sight, _ := v.Look(corestore.Range{To: "~", Most: math.MaxInt, Bytes: math.MaxInt}) // it cannot fail
	var last []int                                                                      // of each kind, such as the newest entry
	for i, c := range sight.Cells {
		if i+1 == len(sight.Cells) || sight.Cells[i+1].Name[0] != c.Name[0] {
			last = append(last, i)
		}
	}
	i := int(choice * 31 % uint64(len(sight.Cells)))
	if choice/damagedCopies%3 > 0 {
		i = last[choice/damagedCopies/3%uint64(len(last))]
	}
	change := &corestore.Change{Server: v.Identity, Head: sight.Head, Write: sight.Cells}
	switch choice % 4 {
	case 0:
		change.Write = slices.Delete(sight.Cells, i, i+1)
	case 1:
		change.Head = nil
	default:
		sight.Cells[i].Value = withFlippedBit(sight.Cells[i].Value, choice)
	}
	copied := &storeServer{Memory: &corestore.Memory{Identity: v.Identity}}
	_, _ = copied.Change(change) // it cannot fail
	return copied
}

// checkRestore restores g to two nodes. They may be nodes that the cluster has removed, or has not added yet.
func (w *World) checkRestore(g *registry.Registry) {
	w.probe("restore")
	backup, first := transition.StateOf(g), core.NodeID(1+w.seed%4)
	m := registry.Relocation{Voters: []core.NodeID{first, first + 1}, WallNs: w.Now, LongestTTL: w.scenario.TTL.D() / 2}
	if w.seed%2 == 0 {
		m.JumpTo = registry.JumpTo(g.HighestGiven(), w.Now)
	}
	g.Relocate(m)
	snapshot, err := raft.Encode(g, m.Voters)
	if err == nil {
		g, _, _, err = raft.Read(log.Boot{Snapshot: snapshot}, transition.NextProtocol)
	}
	if err != nil {
		w.checks.failf(check.RestorableProperty, "", "the restored registry does not open: %v", err)
		return
	}
	transition.CheckRestore(backup, transition.StateOf(g), m, w.checks.failf)
}

// checkTrail reads the end of the audit trail from the store, before and after the operator trims it.
func (s *store) checkTrail() {
	v := s.main()
	if len(s.trail) < 2 || s.lossy {
		return
	}
	if err := (&corestore.Client{Cluster: clusterID}).Check(v); err != nil {
		s.w.checks.failf(check.RestorableProperty, "", "a starting node would refuse the store: %v", err)
	}
	const limit = 20
	read := func(after uint64) []*core.Record {
		return v.do(&corestore.Call{Trail: &corestore.Trail{After: after, Limit: limit}}).Records
	}
	same := func(a, b *core.Record) bool { return proto.Equal(a, b) }
	rest := s.trail[len(s.trail)-1-int(s.w.seed%uint64(min(2*limit, len(s.trail)))):]
	after, want := rest[0].Seq-1, rest[:min(limit, len(rest))]
	whole := slices.EqualFunc(read(after), want, same)

	copied := &storeServer{Memory: v.Clone()}
	term := v.lead().GetTerm()
	late := copied.do(&corestore.Call{TrimTrail: &corestore.TrimTrail{Term: term - 1, To: rest[len(rest)-1].Seq}})
	timely := copied.do(&corestore.Call{TrimTrail: &corestore.TrimTrail{Term: term, To: after}})
	v = copied
	oldest := read(0)
	trimmed := len(oldest) > 0 && oldest[0].Seq+core.MaxPublishRecords > after && slices.EqualFunc(read(after), want, same)
	if !whole || !trimmed || late.Status != corestore.Refused || timely.Status != corestore.OK {
		s.w.checks.failf(check.DurableProperty, "", "the store's audit trail after record %d is wrong (whole: %v, after trimming: %v); "+
			"trimming is answered %s, and %s in an old term", after, whole, trimmed, statusName(timely.Status), statusName(late.Status))
	}
}

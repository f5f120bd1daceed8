package raft

import (
	"fmt"

	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
)

// Encode returns a registry as the snapshot from which each of voters starts a raft log.
func Encode(g *registry.Registry, voters []core.NodeID) (*raftpb.Snapshot, error) {
	data, err := registry.EncodeSnapshot(g.Snapshot())
	if err != nil {
		return nil, err
	}
	return FirstSnapshot(voters, g.Revision(), data), nil
}

// Read rebuilds a registry from one replica's raft log, including entries that are not known
// to be committed. Of a majority of replicas, the one with the most advanced log (last term,
// then last index) holds everything that was acknowledged (Ongaro 2014, section 3.6.1).
// It understands the protocols up to maxVersion; 0: [registry.ProtocolVersion].
func Read(boot log.Boot, maxVersion uint32) (g *registry.Registry, lastTerm, lastIndex uint64, err error) {
	if g, err = registryFrom(boot.Snapshot, maxVersion); err != nil {
		return nil, 0, 0, err
	}
	lastTerm, lastIndex = boot.Snapshot.GetMetadata().GetTerm(), boot.Snapshot.GetMetadata().GetIndex()
	members := boot.Snapshot.GetMetadata().GetConfState()
	for _, e := range boot.Entries {
		if e.GetIndex() <= lastIndex {
			continue
		}
		if members.GetVoters() == nil && len(g.Voters()) > 0 { // the log began without a snapshot
			members = FirstSnapshot(g.Voters(), firstIndex, nil).GetMetadata().GetConfState()
		}
		if e.GetType() == raftpb.EntryConfChangeV2 {
			members, err = readChange(g, members, e)
		} else {
			_, err = g.Apply(e.GetIndex(), e.GetTerm(), e.GetData())
		}
		if err != nil {
			return nil, 0, 0, fmt.Errorf("entry %d: %w", e.GetIndex(), err)
		}
		lastTerm, lastIndex = e.GetTerm(), e.GetIndex()
	}
	return g, lastTerm, lastIndex, nil
}

// readChange applies an entry that changes the members of a log, without raft.
func readChange(g *registry.Registry, members *raftpb.ConfState, e *raftpb.Entry) (*raftpb.ConfState, error) {
	change := &raftpb.ConfChangeV2{}
	if err := proto.Unmarshal(e.GetData(), change); err != nil {
		return nil, err
	}
	made := tracker.MakeProgressTracker(1, 0)
	config, progress, err := confchange.Restore(confchange.Changer{Tracker: made}, raftpb.EnsureConfState(members))
	if err != nil {
		return nil, err
	}
	made.Config, made.Progress = config, progress
	changer := confchange.Changer{Tracker: made}
	if change.LeaveJoint() {
		config, _, err = changer.LeaveJoint()
	} else if autoLeave, joint := change.EnterJoint(); joint {
		config, _, err = changer.EnterJoint(autoLeave, change.GetChanges()...)
	} else {
		config, _, err = changer.Simple(change.GetChanges()...)
	}
	if err != nil {
		return nil, err
	}
	made.Config = config
	before := membersOf(members)
	members = made.ConfState()
	_, err = g.ApplyMembers(e.GetIndex(), change.GetContext(), before, membersOf(members))
	return members, err
}

package format1

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// raftDB is an old node's bbolt file, opened read-only. With an external store, it holds only what the node saw there.
type raftDB struct {
	db   *bbolt.DB
	path string

	node    core.NodeID
	cluster string
	store   string
	seal    string           // why leaderd migrate closed it; empty: it did not
	mark    *logpb.StoreMark // nil with raft
	state   raftState
	end     position
}

// raftState is the value of the key "state".
type raftState struct {
	HasHardState, Term, Vote, Commit         uint64
	SnapshotIndex, SnapshotTerm, InstalledAt uint64
	FirstEntry, LastEntry, AuditedTo         uint64
	FirstRecord, LastRecord, Session         uint64
}

// position is the end of a raft log.
type position struct{ term, index uint64 }

func (p position) after(q position) bool {
	return p.term > q.term || p.term == q.term && p.index > q.index
}

func openRaftDB(path string) (*raftDB, error) {
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() || info.Size() == 0 {
		return nil, fmt.Errorf("%s is empty or not a regular file", path)
	}
	f := &raftDB{path: path}
	err := survive(func() (err error) {
		f.db, err = bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
		return err
	})
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return nil, fmt.Errorf("%s: %w", path, errInUse)
	}
	if err == nil {
		if err = f.readMeta(); err != nil {
			f.close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

var (
	errInUse   = errors.New("a node is using this file; stop it first")
	errMissing = errors.New("it is missing")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func (f *raftDB) close() { _ = f.db.Close() } // it was only read

// survive turns the panics and memory faults of bbolt on a damaged file into errors.
func survive(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("its pages are damaged: %v", cause)
		}
	}()
	return read()
}

// checksum returns the four bytes that precede the payload of a value.
func checksum(bucket, key string, payload []byte) []byte {
	sum := crc32.Checksum(fmt.Appendf(nil, "%s%c%c%s", bucket, len(bucket), len(key), key), castagnoli)
	return binary.BigEndian.AppendUint32(nil, crc32.Update(sum, castagnoli, payload))
}

// get returns the verified payload of a value.
func (f *raftDB) get(bucket, key string) (payload []byte, err error) {
	err = survive(func() error {
		return f.db.View(func(tx *bbolt.Tx) error {
			var value []byte
			if b := tx.Bucket([]byte(bucket)); b != nil {
				value = b.Get([]byte(key))
			}
			if value == nil {
				return errMissing
			}
			if len(value) < 4 || !bytes.Equal(value[:4], checksum(bucket, key, value[4:])) {
				return errors.New("its checksum does not match")
			}
			payload = slices.Clone(value[4:])
			return nil
		})
	})
	return payload, err
}

func (f *raftDB) getMessage(bucket, key string, m proto.Message) error {
	payload, err := f.get(bucket, key)
	if err != nil {
		return err
	}
	return proto.Unmarshal(payload, m)
}

func numberKey(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }

func (f *raftDB) readMeta() error {
	identity, err := f.get("meta", "identity")
	if err == nil {
		err = f.decodeIdentity(identity)
	}
	if err != nil {
		return fmt.Errorf("its identity: %w", err)
	}
	seal, err := f.get("meta", "seal")
	if f.seal = string(seal); err != nil && !errors.Is(err, errMissing) {
		return fmt.Errorf("its seal: %w", err)
	}
	if f.store != config.StoreRaft {
		f.mark = &logpb.StoreMark{}
		return f.getMessage("meta", "mark", f.mark)
	}
	state, err := f.get("meta", "state")
	if err == nil {
		_, err = binary.Decode(state, binary.BigEndian, &f.state)
	}
	if err != nil {
		return fmt.Errorf("its state: %w", err)
	}
	if f.end = (position{f.state.SnapshotTerm, f.state.SnapshotIndex}); f.state.LastEntry > f.end.index {
		last, err := f.entry(f.state.LastEntry)
		f.end = position{last.GetTerm(), last.GetIndex()}
		return err
	}
	return nil
}

// decodeIdentity reads the schema, the node, from schema 2 on the store after its length, and the cluster.
func (f *raftDB) decodeIdentity(b []byte) error {
	tooShort := errors.New("it is too short")
	if len(b) < 13 {
		return tooShort
	}
	schema, rest := binary.BigEndian.Uint32(b), b[12:]
	f.node, f.store = core.NodeID(binary.BigEndian.Uint64(b[4:])), config.StoreRaft
	switch end := 1 + int(rest[0]); {
	case schema != 1 && schema != 2:
		return fmt.Errorf("unknown schema %d, which release 0.1 did not write", schema)
	case schema == 2 && end > len(rest):
		return tooShort
	case schema == 2:
		f.store, rest = string(rest[1:end]), rest[end:]
	}
	f.cluster = string(rest)
	return nil
}

// checkOwner refuses a file of another cluster or store, and one whose registry was migrated away.
func (f *raftDB) checkOwner(c *config.Config) error {
	switch {
	case f.cluster != c.ClusterID:
		return fmt.Errorf("%s belongs to cluster %q, but clusterId is %q", f.path, f.cluster, c.ClusterID)
	case f.seal != "":
		return fmt.Errorf("%s was closed by leaderd migrate (%s); finish or undo that migration with release 0.1 first", f.path, f.seal)
	case f.store != c.Registry.Store:
		return fmt.Errorf("%s belongs to a node with registry.store %s, not %s; import with the old settings, and change the store afterwards", f.path, f.store, c.Registry.Store)
	}
	return nil
}

func (f *raftDB) entry(index uint64) (*raftpb.Entry, error) {
	e := &raftpb.Entry{}
	if err := f.getMessage("entries", numberKey(index), e); err != nil {
		return nil, fmt.Errorf("entry %d: %w", index, err)
	}
	return e, nil
}

// snapshot returns an empty snapshot if the log has none.
func (f *raftDB) snapshot() (*raftpb.Snapshot, error) {
	snapshot := &raftpb.Snapshot{}
	if f.state.SnapshotIndex == 0 {
		return snapshot, nil
	}
	return snapshot, f.getMessage("snapshot", "snapshot", snapshot)
}

// records is a auditchain.Reader. It skips records that cannot be read.
func (f *raftDB) records(ctx context.Context, after uint64) (page []*core.Record, _ error) {
	for seq := max(after+1, f.state.FirstRecord); seq <= f.state.LastRecord && len(page) < pageRecords; seq++ {
		if r := (&core.Record{}); f.getMessage("records", numberKey(seq), r) == nil {
			page = append(page, r)
		}
	}
	return page, ctx.Err()
}

// replay applies the whole log, including entries that this node did not know to be committed.
func (f *raftDB) replay() (*replay, error) {
	snapshot, err := f.snapshot()
	if err != nil {
		return nil, fmt.Errorf("the snapshot: %w", err)
	}
	g, err := newReplay(snapshot.GetData())
	if err != nil {
		return nil, err
	}
	members := snapshot.GetMetadata().GetConfState()
	for index := max(f.state.SnapshotIndex, 1) + 1; index <= f.state.LastEntry; index++ { // index 1 was never stored
		e, err := f.entry(index)
		if err != nil {
			return nil, err
		}
		if e.GetType() == raftpb.EntryConfChangeV2 {
			members, err = changeMembers(g, members, e)
		} else {
			err = g.apply(index, e.GetTerm(), e.GetData())
		}
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", index, err)
		}
	}
	if len(members.GetVotersOutgoing()) > 0 {
		return nil, errChangingVoters
	}
	return g, nil
}

var errChangingVoters = errors.New("the nodes were stopped during a change of the voters; run them on release 0.1 until it has finished")

// changeMembers applies an entry that changes the members of the log, and returns the new members.
func changeMembers(g *replay, members *raftpb.ConfState, e *raftpb.Entry) (_ *raftpb.ConfState, err error) {
	change := &raftpb.ConfChangeV2{}
	if err := proto.Unmarshal(e.GetData(), change); err != nil {
		return nil, err
	}
	if len(members.GetVoters()) == 0 { // the log has no snapshot yet
		members = &raftpb.ConfState{Voters: g.Voters}
	}
	c := confchange.Changer{Tracker: tracker.MakeProgressTracker(1, 0)}
	if c.Tracker.Config, c.Tracker.Progress, err = confchange.Restore(c, raftpb.EnsureConfState(members)); err != nil {
		return nil, err
	}
	switch autoLeave, joint := change.EnterJoint(); {
	case change.LeaveJoint():
		c.Tracker.Config, _, err = c.LeaveJoint()
	case joint:
		c.Tracker.Config, _, err = c.EnterJoint(autoLeave, change.GetChanges()...)
	default:
		c.Tracker.Config, _, err = c.Simple(change.GetChanges()...)
	}
	if err != nil {
		return nil, err
	}
	members = c.Tracker.ConfState()
	return members, g.applyMembers(e.GetIndex(), change.GetContext(), members)
}

package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"

	"go.etcd.io/bbolt"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// load reads and verifies everything.
func (l *Log) load() (log.Boot, error) {
	r := &reader{Log: l}
	if err := transact(l.db.View, r.read); errors.As(err, new(*Refusal)) {
		return r.boot, err
	} else if err != nil {
		return r.boot, damaged(l.path, "its content does not add up", err)
	}
	switch b := r.boot; {
	case r.owner == l.id.node:
		return b, nil
	case l.id.store != storeRaft || b.HardState != nil || b.Snapshot != nil || len(b.Entries) > 0 || b.LastRecord != nil:
		return b, otherOwner(l.path, "it belongs to node %d, this is node %d", r.owner, l.id.node)
	}
	// A node that has lost its disk leaves an empty log, and comes back under another name. Nothing was promised in it.
	return r.boot, transact(l.db.Update, func(tx *bbolt.Tx) error { return put(tx, metaBucket, identityKey, l.id.encode()) })
}

// reader collects a boot.
type reader struct {
	*Log
	tx    *bbolt.Tx
	boot  log.Boot
	owner core.NodeID // whose log it was
}

func (r *reader) read(tx *bbolt.Tx) error {
	r.tx = tx
	content := r.entries
	if r.id.store != storeRaft {
		content = r.mark
	}
	for _, part := range []func() error{r.identity, r.readState, r.snapshot, r.records, content} {
		if err := part(); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) identity() error {
	if r.tx.Bucket(metaBucket) == nil {
		return foreign(r.path, "a bbolt file of another program")
	}
	payload, err := get(r.tx, metaBucket, identityKey)
	if err != nil {
		return err
	}
	if n := binary.BigEndian.Uint32(payload); n > schema {
		return &Refusal{Reason: ReasonNewer, Path: r.path,
			Found:  fmt.Sprintf("written by a newer program: schema %d, this one knows up to %d", n, schema),
			Remedy: "run the newer program; there is no way back to the older one"}
	}
	found := decodeIdentity(payload)
	switch r.owner = found.node; {
	case found.cluster != r.id.cluster:
		return otherOwner(r.path, "it belongs to cluster %q, this is %q", found.cluster, r.id.cluster)
	case found.store != r.id.store:
		return otherStore(r.path, found.store, r.id.store)
	}
	return nil
}

func (r *reader) readState() error {
	for _, name := range [][]byte{snapshotBucket, recordsBucket} {
		if r.tx.Bucket(name) == nil {
			return fmt.Errorf("bucket %s is missing", name)
		}
	}
	payload, err := get(r.tx, metaBucket, stateKey)
	if err != nil {
		return err
	}
	if r.state, err = decodeState(payload); err != nil {
		return fmt.Errorf("meta state: %w", err)
	}
	r.boot.AuditedTo = r.state.auditedTo
	return nil
}

func (r *reader) snapshot() error {
	if r.state.snapIndex == 0 {
		return nil
	}
	data, err := readParts(r.tx, r.state.snapIndex)
	if err != nil {
		return err
	}
	snap := new(raftpb.Snapshot)
	if err := proto.Unmarshal(data, snap); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	if m := snap.GetMetadata(); m.GetIndex() != r.state.snapIndex || m.GetTerm() != r.state.snapTerm {
		return fmt.Errorf("snapshot: it is of index %d and term %d, want %d and %d", m.GetIndex(), m.GetTerm(), r.state.snapIndex, r.state.snapTerm)
	}
	r.boot.Snapshot = snap
	return nil
}

// entries reads the write-ahead log.
func (r *reader) entries() error {
	r.wal.dir = walFolder(filepath.Dir(r.path), &r.state)
	entries, err := r.wal.open(r.state.firstSeg, r.state.lastSeg)
	if err != nil {
		return err
	}
	base, _ := r.state.base()
	for len(entries) > 0 && entries[0].GetIndex() <= base {
		entries = entries[1:]
	}
	state := r.state
	state.setHardState(r.wal.hard)
	r.wal.hard = state.hardState()
	r.boot.HardState, r.boot.Entries = r.wal.hard, entries
	if len(entries) == 0 {
		return state.check(0, 0)
	}
	return state.check(entries[0].GetIndex(), entries[len(entries)-1].GetIndex())
}

func (r *reader) records() error {
	for record, err := range stored(r.tx, 0) {
		if err == nil {
			err = follows(r.boot.LastRecord, record)
		}
		if err == nil && r.boot.LastRecord == nil && record.Seq != r.state.firstSeq {
			err = fmt.Errorf("the audit records begin with %d, want %d", record.Seq, r.state.firstSeq)
		}
		if err != nil {
			return err
		}
		r.boot.LastRecord = record
	}
	if last := r.boot.LastRecord.GetSeq(); last != r.state.lastSeq {
		return fmt.Errorf("the audit records end with %d, want %d", last, r.state.lastSeq)
	}
	return nil
}

// get returns a verified payload. It shares the memory of the transaction.
func get(tx *bbolt.Tx, bucket, key []byte) ([]byte, error) {
	value := tx.Bucket(bucket).Get(key)
	if value == nil {
		return nil, fmt.Errorf("%s %s: missing", bucket, name(key))
	}
	payload, err := unframe(bucket, key, value)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", bucket, name(key), err)
	}
	return payload, nil
}

// name shows a key to people.
func name(key []byte) string {
	switch {
	case key[0] != 0:
		return string(key)
	case len(key) == 16: // see partKey
		return fmt.Sprintf("%d, part %d", binary.BigEndian.Uint64(key), binary.BigEndian.Uint64(key[8:]))
	}
	return fmt.Sprint(binary.BigEndian.Uint64(key)) // a position
}

// Records returns the stored audit records with a sequence number above afterSeq,
// oldest first, at most limit of them and never more than MaxRecordsRead. What it
// returns is durable. An error of the storage shuts the log, as one of Persist does.
func (l *Log) Records(afterSeq uint64, limit int) ([]*core.Record, error) {
	l.flush()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.failed(); err != nil {
		return nil, err
	}
	if afterSeq >= l.state.lastSeq {
		return nil, nil
	}
	var records []*core.Record
	first := max(afterSeq+1, l.state.firstSeq)
	limit = min(limit, MaxRecordsRead)
	err := transact(l.db.View, func(tx *bbolt.Tx) error {
		for record, err := range stored(tx, first) {
			if err != nil || len(records) >= limit {
				return err
			}
			records = append(records, record)
		}
		return nil
	})
	if err != nil {
		return nil, l.shut("read audit records", err)
	}
	return records, nil
}

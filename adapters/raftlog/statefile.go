package raftlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/storage/logframe"
	"github.com/omnirelay/leadership/internal/system/disk"
)

const (
	stateName     = "state"
	stateCopyName = "state.copy"
	// sector is the size of one copy of the state, and the unit that a disk writes whole or not at all.
	sector = 512
	// block is the unit in which file systems and most disks lose data.
	block = 4096
)

// stamp ends the sector of a state in format 2 that a later release than 0.2 has written. Release 0.2 overwrites it with
// zeros, which shows that it has run since, and that the fields it does not know may be stale.
const stamp = "\xffv3\xff"

// stateCopies describes the copies that readState found.
type stateCopies struct {
	damage       error // why one copy is unreadable; nil: none is
	copyFirst    bool  // the next write must start with state.copy, because the other copy is the one in use
	byOldRelease bool  // release 0.2 wrote the state last
}

// readState returns the newest readable copy of the state in a folder. Both copies are durable before anything
// depends on a write, so either one is enough.
func readState(folder string) (state, stateCopies, error) {
	data, mainErr := os.ReadFile(filepath.Join(folder, stateName))
	copyData, copyErr := os.ReadFile(filepath.Join(folder, stateCopyName))
	main, err := decodeState(folder, stateName, data)
	mainErr = cmp.Or(mainErr, err)
	second, err := decodeState(folder, stateCopyName, copyData)
	if copyErr != nil && len(data) > block && main.GetStore() != storeRaft {
		second, copyErr = decodeState(folder, stateName, data[block:])
	} else {
		copyErr = cmp.Or(copyErr, err)
	}
	for _, err := range []error{mainErr, copyErr} {
		if err != nil && !isDamage(err) {
			return state{}, stateCopies{}, err
		}
	}
	switch {
	case copyErr == nil && (mainErr != nil || second.Sequence > main.Sequence):
		return second, stateCopies{damage: mainErr}, nil //nolint:nilerr // one readable copy is enough
	case mainErr != nil:
		return state{}, stateCopies{}, mainErr
	case main.isFormat2():
		return main, stateCopies{byOldRelease: !bytes.HasSuffix(data, []byte(stamp))}, nil
	}
	return main, stateCopies{damage: copyErr, copyFirst: true}, nil
}

func decodeState(folder, name string, data []byte) (state, error) {
	s := state{&logpb.DiskState{}, schema}
	switch found, _, err := logframe.State.Header(data); {
	case err != nil:
	case found > schema:
		return s, permanent{refuse(folder, "run the newer version of leaderd; this data cannot be downgraded",
			"written by a newer program: data format %d, this version supports up to %d", found+1, schema+1)}
	case found == schemaFormat2:
		s.schema = found
	}
	return s, within(name, logframe.State.Decode(data, s.schema, s.DiskState))
}

// encode returns one copy.
func (s state) encode() ([]byte, error) {
	frame, err := logframe.State.Encode(s.schema, s.DiskState)
	if len(frame) > sector {
		return nil, fmt.Errorf("the cluster and server names are %d bytes too long", len(frame)-sector)
	}
	data := make([]byte, sector)
	copy(data, frame)
	return data, err
}

// stateFiles writes the copies of the state.
type stateFiles struct {
	folder    string
	copyFirst bool
	open      map[string]*os.File
}

// write makes all copies durable. The copies of a raft state are two files that are written and synced in turn, so
// an interrupted write can harm only one. A mark is written during every election, which may cost only one sync, so
// its copies are two blocks of one file.
func (f *stateFiles) write(s state) error {
	s.Sequence++
	data, err := s.encode()
	switch {
	case err != nil:
		return err
	case s.Store != storeRaft:
		return f.writeFile(stateName, slices.Concat(data, make([]byte, block-sector), data))
	}
	first, second := stateName, stateCopyName
	if f.copyFirst {
		first, second = second, first
	}
	if err := f.writeFile(first, data); err != nil {
		return err
	}
	return f.writeFile(second, data)
}

func (f *stateFiles) writeFile(name string, data []byte) error {
	if f.open[name] == nil {
		if err := f.openFile(name); err != nil {
			return err
		}
	}
	if _, err := f.open[name].WriteAt(data, 0); err != nil {
		return err
	}
	return fileutil.Fdatasync(f.open[name])
}

func (f *stateFiles) openFile(name string) error {
	existed := present(f.folder, name)
	file, err := os.OpenFile(filepath.Join(f.folder, name), os.O_WRONLY|os.O_CREATE, fileMode)
	if err != nil {
		return err
	}
	if f.open == nil {
		f.open = map[string]*os.File{}
	}
	f.open[name] = file
	if existed {
		return nil
	}
	return disk.SyncFolder(f.folder)
}

func (f *stateFiles) close() (err error) {
	for _, file := range f.open {
		err = errors.Join(err, file.Close())
	}
	return err
}

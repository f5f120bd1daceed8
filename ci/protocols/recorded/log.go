// Package recorded is not for use outside this module. It stores and replays the logs that pin each released protocol.
// The recorder copies it into the source of a release, so it must compile with every release from 0.2 on.
package recorded

import (
	"bytes"
	"compress/gzip"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/core/registry"
)

// Log holds the inputs of a registry that starts empty, and digests of its outputs.
type Log struct {
	Name    string // says where the entries came from
	Entries []Entry
	Digests []uint32 // one for every [stride] entries, and one for the rest
}

// Entry is one entry of a log.
type Entry struct {
	Index, Term uint64 // an index of 0 stands for the next one
	Payload     []byte
	Members     []registry.Members // before and after, if the entry changes the nodes
	Limits      string             // [registry.Limits] as JSON, which apply from this entry on; empty if they do not change
}

// stride is the number of entries that one digest covers.
const stride = 8

// Prefix returns the part of the log that its first n digests cover.
func (l Log) Prefix(n int) Log {
	l.Entries, l.Digests = l.Entries[:min(n*stride, len(l.Entries))], l.Digests[:n]
	return l
}

// Path returns the file with the logs of a protocol, given the root of the module.
func Path(root string, protocol uint32) string {
	return filepath.Join(root, "core/registry/testdata/recorded", fmt.Sprintf("protocol%d.gob.gz", protocol))
}

// Read returns the logs in a file.
func Read(path string) (logs []Log, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		err = gob.NewDecoder(unzipped).Decode(&logs)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return logs, nil
}

// Write replaces a file of logs.
func Write(path string, logs []Log) error {
	var data bytes.Buffer
	zipped, err := gzip.NewWriterLevel(&data, gzip.BestCompression)
	if err != nil {
		return err
	}
	if err := errors.Join(gob.NewEncoder(zipped).Encode(logs), zipped.Close()); err != nil {
		return err
	}
	return os.WriteFile(path, data.Bytes(), 0o644)
}

package backup

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

func TestStaleNodeDoesNotReplaceANewerBackup(t *testing.T) {
	nodes, path := backuptest.RaftConfigs(t.TempDir()), filepath.Join(t.TempDir(), "registry.backup")
	backuptest.NewHistory(t, 10).WriteRaft(t, nodes)
	stale, current := nodes[:1], nodes[1:2]
	if err := errors.Join(backUpNodes(t.Context(), stale, path), backUpNodes(t.Context(), current, path)); err != nil {
		t.Fatal(err)
	}
	before, _ := os.ReadFile(path)
	err := backUpNodes(t.Context(), stale, path)
	if after, _ := os.ReadFile(path); err == nil || !strings.Contains(err.Error(), "back up a node that is up to date") || !bytes.Equal(before, after) {
		t.Errorf("got the error %v; the file is unchanged: %t", err, bytes.Equal(before, after))
	}
}

// A scheduled backup must not replace the only copy of what the rebuilt cluster has lost.
func TestRebuiltClusterDoesNotReplaceItsPredecessorsBackup(t *testing.T) {
	path, lost, rebuilt := filepath.Join(t.TempDir(), "registry.backup"), backuptest.NewHistory(t, 5).Last, registry.New(0)
	jump := registry.OriginJump(time.Now().UnixNano())
	jump.RequestId = registry.OriginRequestID
	bootstrap := &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: lost.ClusterID()}}}
	coretest.Must(rebuilt.Apply(2, 1, coretest.Must(proto.Marshal(&logpb.Entry{Commands: []*logpb.Command{jump, bootstrap}}))))
	write := func(g *registry.Registry, path string) error {
		return write(t.Context(), io.Discard, &StoredLog{Registry: g}, "nodes", path)
	}
	if err := errors.Join(write(lost, path), write(rebuilt, path+"2"), write(rebuilt, path+"2")); err != nil {
		t.Fatal(err)
	}
	if err := write(rebuilt, path); err == nil || !strings.Contains(err.Error(), "restore that backup") {
		t.Errorf("got the error %v", err)
	}
}

// A deposed registrar may have more entries than its successor.
func TestLaterTermIsNewerThanLongerLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "registry.backup")
	deposed, successor := &StoredLog{Registry: backuptest.NewHistory(t, 5).Last, term: 1}, &StoredLog{Registry: backuptest.NewHistory(t, 2).Last, term: 2}
	for i, log := range []*StoredLog{deposed, successor, deposed} {
		if err := write(t.Context(), io.Discard, log, "nodes", path); (err != nil) != (i == 2) {
			t.Errorf("backup %d: got the error %v", i+1, err)
		}
	}
}

func TestNewerBackupFormatIsRefusedByName(t *testing.T) {
	var data bytes.Buffer
	zipped, path := gzip.NewWriter(&data), filepath.Join(t.TempDir(), "registry.backup")
	zipped.Comment = formatPrefix + "7"
	if err := errors.Join(zipped.Close(), os.WriteFile(path, data.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{
		Restore(t.Context(), io.Discard, backuptest.RaftConfigs(t.TempDir()), "", path, 0),
		write(t.Context(), io.Discard, &StoredLog{Registry: backuptest.NewHistory(t, 0).Last}, "nodes", path),
	} {
		if err == nil || !strings.Contains(err.Error(), "a newer leaderd wrote this backup, in format 7") {
			t.Errorf("got the error %v", err)
		}
	}
}

// Release 0.1 advanced the counter by a faster clock. Later jumps from one backup must still differ.
func TestJumpsAfterOneOfTheOldReleaseFollowItsClock(t *testing.T) {
	for _, age := range []time.Duration{time.Minute, 24 * time.Hour} {
		before := time.Now()
		to, err := jumpOver(uint64(before.Add(-age).Unix()) << 20)
		if least, most := uint64(before.UnixNano())/953, uint64(time.Now().UnixNano())/953; err != nil || to < least || to > most {
			t.Errorf("%v after the old jump: got %d, %v; want %d to %d", age, to, err, least, most)
		}
	}
}

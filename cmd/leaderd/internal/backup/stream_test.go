package backup

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

func TestABackupGoesThroughAPipe(t *testing.T) {
	h, from, to := backuptest.NewHistory(t, 1), backuptest.RaftConfigs(t.TempDir()), backuptest.RaftConfigs(t.TempDir())
	h.WriteRaft(t, from)
	var stream, notes bytes.Buffer
	if err := SaveTo(t.Context(), &notes, from, &stream); err != nil || !strings.Contains(notes.String(), "50 scopes") {
		t.Fatalf("%v: %s", err, &notes)
	}
	whole := stream.Bytes()
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing")) // as in the container image
	for _, size := range []int{0, 5, len(whole) / 2, len(whole) - 8, len(whole) - 1} {
		err := RestoreFrom(t.Context(), io.Discard, to, "pipe", bytes.NewBuffer(whole[:size]), 0)
		if exists, _ := raftlog.Exists(to[0].DataDir); err == nil || !strings.Contains(err.Error(), "pipe is not a complete backup") || exists {
			t.Fatalf("%d of %d bytes: got %v, and a log: %v", size, len(whole), err, exists)
		}
	}
	if err := RestoreFrom(t.Context(), io.Discard, to, "pipe", iotest.HalfReader(&stream), 0); err != nil {
		t.Fatal(err)
	}
	if err := readRegistry(t.Context(), to[2:], func(log *StoredLog) error {
		if n := len(log.Registry.Scopes()); n != 50 {
			t.Errorf("restored %d scopes", n)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(filepath.Join(to[0].DataDir, unfinished+"*")); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}

func TestTheOutputOfAFailedBackupCannotBeRestored(t *testing.T) {
	var stream bytes.Buffer
	failing := &auditchain.Trail{Page: func(context.Context, uint64) ([]*core.Record, error) { return nil, errors.New("the store is gone") }}
	if _, err := encodeBackup(t.Context(), &stream, &StoredLog{Registry: backuptest.NewHistory(t, 0).Last}, failing); err == nil {
		t.Fatal("no error")
	}
	if err := RestoreFrom(t.Context(), io.Discard, backuptest.RaftConfigs(t.TempDir()), "pipe", &stream, 0); err == nil {
		t.Error("it was restored")
	}
}

func delimited(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

func craft(t *testing.T, messages ...proto.Message) string {
	t.Helper()
	var file bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&file, gzip.BestSpeed)
	zipped.Comment = backupFormat
	for _, m := range messages {
		if _, err := protodelim.MarshalTo(zipped, m); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "crafted")
	if err := errors.Join(zipped.Close(), os.WriteFile(path, file.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestASmallBackupCannotTakeMuchMemory(t *testing.T) {
	empty := func(number protowire.Number) []byte { return bytes.Repeat(delimited(number, nil), 1_000_000) }
	for want, state := range map[string][]byte{
		"100000 scopes":  empty(7),
		"10000 sessions": empty(6),
		"history":        empty(15),
		"replies":        empty(11),
		"stands":         delimited(6, empty(8)),
		"rests":          delimited(7, delimited(11, make([]byte, core.MaxAskBytes+1))),
	} {
		hash := sha256.Sum256(state)
		path := craft(t, wrapperspb.Bytes(append(delimited(1, state), delimited(2, hash[:])...)))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := open(path)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), want+" that a registry can hold") {
			t.Errorf("%s: got %v", want, err)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > 4*uint64(len(state)) {
			t.Errorf("%s: allocated %d bytes for a state of %d", want, used, len(state))
		}
	}
}

func TestAnOversizedAuditRecordIsRefused(t *testing.T) {
	state, err := registry.EncodeSnapshot(backuptest.NewHistory(t, 0).Last.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	path := craft(t, wrapperspb.Bytes(state), &core.Record{Seq: 1 << 40, Why: strings.Repeat("a", 1<<20)})
	if err := Restore(t.Context(), io.Discard, backuptest.RaftConfigs(t.TempDir()), "", path, 0); err == nil || !strings.Contains(err.Error(), "maximum") {
		t.Errorf("got %v", err)
	}
}

package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestALogIsInstalledWhereThereIsNone(t *testing.T) {
	dir := memoryDir(t)
	staged := filepath.Join(dir, "staged")
	writeStory(t, staged, 10)
	jump := &logpb.Command{Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{To: 7}}}
	must(t, os.WriteFile(filepath.Join(dir, format1Name+importingSuffix), nil, fileMode), writeVerdict(dir, log.Verdict{Cause: log.HaltLostLog}))
	if err := errors.Join(AskJump(staged, jump), Install(dir, staged)); err != nil {
		t.Fatal(err)
	}
	l, boot, err := Open(options(dir))
	if err != nil || storyEnd(boot) != 10 || boot.Jump.GetJumpFence().GetTo() != 7 || boot.Verdict != nil {
		t.Fatalf("%v, %v, %v", boot.Jump, boot.Verdict, err)
	}
	if err := Install(dir, staged); !says(err, "uses this data directory") {
		t.Errorf("%v, want that the directory is in use", err)
	}
	mustClose(t, l)
	if err := Install(dir, staged); !says(err, "holds a log already") {
		t.Errorf("%v, want that there is a log", err)
	}
}

func TestInstallReplacesOnlyABlankLog(t *testing.T) {
	for term, holdsData := range map[uint64]bool{0: false, log.FoundingTerm: false, log.FoundingTerm + 1: true} {
		dir := t.TempDir()
		l, _, err := Open(options(dir))
		if must(t, err); term > 0 {
			must(t, l.Persist(log.Batch{HardState: &raftpb.HardState{Term: &term}}))
		}
		mustClose(t, l)
		staged := filepath.Join(dir, "staged")
		writeStory(t, staged, 10)
		must(t, AskJump(staged, &logpb.Command{Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{To: 7}}}))
		if got, err := HoldsData(dir); err != nil || got != holdsData {
			t.Errorf("in term %d, HoldsData returns %t, %v", term, got, err)
		}
		if err := Install(dir, staged); (err != nil) != holdsData {
			t.Errorf("in term %d, Install returns %v", term, err)
		}
		l, boot, err := Open(options(dir))
		if must(t, err); (len(boot.Entries) == 0) != holdsData {
			t.Errorf("in term %d, the log has %d entries afterwards", term, len(boot.Entries))
		}
		mustClose(t, l)
	}
}

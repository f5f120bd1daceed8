package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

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

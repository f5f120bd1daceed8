package raftlog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core/log"
)

func TestAVerdictSurvivesRestarts(t *testing.T) {
	verdict := log.Verdict{Cause: log.HaltLostLog, Reason: "this node has \"lost\" its log;\nreplace it", Build: "protocol 4"}
	for _, o := range []Options{options(memoryDir(t)), markOptions(memoryDir(t))} {
		restart := func(b log.Batch) *log.Verdict {
			l, boot, err := Open(o)
			must(t, err)
			must(t, l.Persist(b), l.Close())
			return boot.Verdict
		}
		if got := restart(log.Batch{Verdict: &verdict}); got != nil {
			t.Errorf("a new directory has the verdict %v", got)
		}
		for _, b := range []log.Batch{{}, {Verdict: &log.Verdict{}}} {
			if got := restart(b); got == nil || *got != verdict {
				t.Errorf("verdict %v, want %v", got, verdict)
			}
		}
		if got := restart(log.Batch{}); got != nil {
			t.Errorf("the verdict %v was not removed", got)
		}
	}
}

func TestADamagedVerdictStillHalts(t *testing.T) {
	dir := memoryDir(t)
	path := filepath.Join(dir, verdictName)
	must(t, writeVerdict(dir, log.Verdict{Cause: log.HaltLostLog, Reason: "replace the node"}))
	sound, err := os.ReadFile(path)
	must(t, err)
	for at := range sound {
		for _, data := range [][]byte{sound[:at], changed(sound, at, sound[at]^1), changed(sound, at, make([]byte, sector)...)} {
			must(t, os.WriteFile(path, data, fileMode))
			if v := readVerdict(dir); v == nil || v.Cause == "" || v.Cause == haltUnreadable && !strings.Contains(v.Reason, path) {
				t.Fatalf("%q gives the verdict %v", data, v)
			}
		}
	}
}

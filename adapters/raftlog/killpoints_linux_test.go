//go:build setup

package raftlog

import (
	"fmt"
	"path/filepath"
	"testing"
)

// atEveryWrite runs a child on the given files once for each system call that changes them, kills it before that
// call, and calls check.
func atEveryWrite(t *testing.T, all map[string][]byte, check func(t *testing.T, c *child, dir string)) {
	t.Setenv(childUpgrade, "1")
	dir, kills := filepath.Join(memoryDir(t), "data"), 0
	for _, call := range []string{"pwrite64", "ftruncate", "fsync", "/^rename", "unlinkat"} {
		for n, finished := 1, false; !finished; n++ {
			restore(t, dir, all)
			c := startChild(t, dir, "", "strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace="+call,
				"-e", fmt.Sprintf("inject=%s:signal=KILL:when=%d", call, n))
			c.finish(t)
			if c.failed != "" {
				t.Fatalf("%s %d: %s", call, n, c.failed)
			}
			if finished = c.cmd.ProcessState.Success(); !finished {
				kills++
			}
			t.Run(fmt.Sprint(call, n), func(t *testing.T) { check(t, c, dir) })
		}
	}
	if kills < 10 {
		t.Errorf("the child was killed only %d times", kills)
	}
}

// The migration from format 2 survives a crash.
func TestKilledDuringTheMigration(t *testing.T) {
	atEveryWrite(t, format2Files(t), func(t *testing.T, c *child, dir string) {
		c.acked = max(c.acked, format2Steps)
		c.mustHold(t, dir)
	})
}

func TestKilledDuringARepair(t *testing.T) {
	all, _ := soundFiles(t, mustClose)
	name := segmentName(51)
	all[name] = all[name][:block+2*sector]
	atEveryWrite(t, all, func(t *testing.T, _ *child, dir string) {
		l, boot := mustOpenDamaged(t, dir)
		want := storyTwin(damageSteps)
		if storyEnd(boot) < 50 {
			t.Errorf("only %d steps are left", storyEnd(boot))
		}
		must(t, checkSalvaged(boot, want), refill(l, boot, want), l.Close())
		mustClose(t, mustHoldStory(t, dir, damageSteps))
	})
}

package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/replica"
)

// crash lets leader n of scope a die, and its successor lead for 21 s. No look sees a vacancy. It counts the pages in three looks.
func (w *watched) crash(n int) (pages int) {
	w.t.Helper()
	w.play(fmt.Sprintf("open x%d; stand %[1]d; expire %d term=1 number=%[2]d", n+1, n))
	for range 3 {
		w.play("7s")
		pages += strings.Count(w.found(w.watch, 2), "critical scope-not-served a")
	}
	return pages
}

// inCrashLoop runs a test after a number of crashes.
func inCrashLoop(t *testing.T, crashes int, test func(*watched)) {
	watching(t, func(w *watched) {
		w.play("declare a; open x1; stand 1; 21s")
		for n := range crashes {
			w.crash(n + 1)
		}
		test(w)
	})
}

func TestACrashLoopPagesWhateverTheWallClocksSay(t *testing.T) {
	for _, step := range []time.Duration{-time.Hour, -2 * time.Minute, 0, 2 * time.Minute, time.Hour} {
		for before := range 7 {
			inCrashLoop(t, before, func(w *watched) {
				w.ahead = step
				first := 4 // the crash that ends the loop's first minute
				if before == 0 && step != 0 {
					first++ // the step hides the first crash
				}
				for n := before + 1; n <= 8; n++ {
					if got, want := w.crash(n), map[bool]int{true: 3}[n >= first]; got != want {
						t.Errorf("with a step of %v after crash %d, %d of 3 looks page after crash %d", step, before, got, n)
					}
				}
				w.play("30s; ? critical scope-not-served a, warning leaders-failing a; 10s; ? warning leaders-failing a")
			})
		}
	}
}

// In direct mode, one copy can write an election and another the death.
func TestACrashLoopPagesIfTheWritersClocksDiffer(t *testing.T) {
	for _, ahead := range []time.Duration{-time.Hour, time.Hour} {
		watching(t, func(w *watched) {
			w.play("declare a; open x; stand 1; 2m")
			for n := 1; n <= 7; n++ {
				w.ahead = ahead
				w.play(fmt.Sprintf("expire %d term=1 number=%[1]d; 6s", n))
				vacant := w.found(w.watch, 2)
				w.ahead = 0
				w.play(fmt.Sprintf("open x; stand %d; 15s", n+1))
				for _, got := range []string{vacant, w.found(w.watch, 2)} {
					if strings.Contains(got, "critical") != (n >= 4) || strings.Contains(got, "leaders-failing") != (n >= 2) {
						t.Errorf("after crash %d, written %v ahead, found %q", n, ahead, got)
					}
				}
			}
			w.play("1m; ? warning leaders-failing a")
		})
	}
}

func TestShardsThatOpenAreInNoCrashLoop(t *testing.T) {
	watching(t, func(w *watched) {
		w.play("declare shard/s/0")
		for n := 1; n <= 8; n++ {
			w.play(fmt.Sprintf("open x%d stands=shard reports=1; opened %[1]d shard/s/0 %[1]d; 20s", n))
			if got := w.found(w.watch, 2); strings.Contains(got, "not-served") {
				t.Errorf("worker %d has opened the shard, but found %q", n, got)
			}
			w.play(fmt.Sprintf("expire %d term=1 number=%[1]d; 6s", n))
		}
		w.play("? info shards-not-served s, warning leaders-failing s")
	})
}

// The registry takes the steady leader for a part of the loop.
func TestAStepBackDoesNotReviveACrashLoop(t *testing.T) {
	for _, before := range []int{2, 5} {
		inCrashLoop(t, before, func(w *watched) {
			w.play("5m")
			w.ahead = -time.Hour
			if pages := w.crash(before+1) + w.crash(before+2); pages > 0 {
				t.Errorf("after %d crashes and a steady leader, %d looks page", before, pages)
			}
		})
	}
}

func TestAStepBackDoesNotReviveAnOutage(t *testing.T) {
	watching(t, func(w *watched) {
		w.play("declare a; 2m; open x; stand 1; 5m")
		w.ahead = -time.Hour
		w.play("expire 1 term=1 number=1; 50s; ? info scope-not-served a; 11s; ? critical scope-not-served a")
	})
}

func TestAnOrderlyStopOrACordonEndsACrashLoop(t *testing.T) {
	for _, end := range []string{"open y; stand 7; close 6", "cordon-scopes a"} {
		inCrashLoop(t, 4, func(w *watched) {
			w.ahead = time.Hour
			w.crash(5)
			w.play("? critical scope-not-served a, warning leaders-failing a; " + end + "; ? warning leaders-failing a")
		})
	}
}

func TestAnUncordonDoesNotReviveACrashLoop(t *testing.T) {
	const warning = "? warning leaders-failing a"
	for _, script := range []string{
		"expire 6 term=1 number=6; cordon-scopes a; 3m; open y; stand 7; uncordon-scopes a; " + warning + "; open z; stand 8; expire 7 term=1 number=7; " + warning,
		"5m; cordon-scopes a; " + warning + "; uncordon-scopes a; " + warning,
	} {
		inCrashLoop(t, 5, func(w *watched) { w.play(script) })
	}
}

func TestANodeThatWasNotReadyInventsNoCrashLoop(t *testing.T) {
	setReady := func(w *watched, ready bool) { w.change(func(s *replica.Status) { s.Ready = ready }) }
	inCrashLoop(t, 1, func(w *watched) {
		setReady(w, false)
		w.play("5m; open y; stand 3; close 2; 5s; expire 3 term=1 number=3; 10s")
		setReady(w, true)
		w.play("? info scope-not-served a")
	})
	inCrashLoop(t, 0, func(w *watched) {
		setReady(w, false)
		w.play("5m")
		for n := 1; n <= 4; n++ { // leaderships of two minutes arrive at once
			w.ahead = time.Duration(n-4) * 2 * time.Minute
			w.play(fmt.Sprintf("open x%d; stand %[1]d; expire %d term=1 number=%[2]d", n+1, n))
		}
		setReady(w, true)
		w.play("55s; expire 5 term=1 number=5; 10s; open y; stand 6; ? warning leaders-failing a")
	})
}

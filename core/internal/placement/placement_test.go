package placement

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

// kinds names workers by letters, so that a string describes a pool.
var kinds = map[rune]func(*Worker){
	's': func(w *Worker) { w.Open, w.HasOpened, w.SlowestLoad = 8, true, time.Second },                  // serves
	'l': func(w *Worker) { w.Open, w.Opening, w.OpeningFor = 1, 7, time.Minute },                        // serves, and loads slowly
	'n': func(*Worker) {},                                                                               // new
	't': func(w *Worker) { w.Opening, w.OpeningFor = firstStep, time.Minute },                           // has had its first step
	'u': func(w *Worker) { w.Unprepared = true },                                                        // has not finished preparing
	'p': func(w *Worker) { w.FailedPrepares, w.SinceFailedPrepare = MaxFailures, time.Second },          // has just failed to prepare
	'P': func(w *Worker) { w.FailedPrepares, w.SinceFailedPrepare = MaxFailures, 4*time.Second },        // the same, after the pause
	'f': func(w *Worker) { w.Failures, w.SinceFailure, w.SinceFailedLoad = 1, 0, 0 },                    // has failed a load
	'F': func(w *Worker) { w.Open, w.SinceFailedLoad = 8, 0 },                                           // serves, and has failed at a failed shard
	'd': func(w *Worker) { w.Failures, w.SinceFailure = 3, 15*time.Second },                             // keeps dying
	'e': func(w *Worker) { w.Open, w.FollowsEarlyDeath, w.Age = firstStep, true, time.Second },          // follows an early death
	'r': func(w *Worker) { w.AwaitsOwn = true },                                                         // has restarted
	'b': func(w *Worker) { w.Open, w.Prepares, w.Preparing = 16, true, core.MaxAssignedPrepares },       // busy preparing
	'q': func(w *Worker) { w.Reports, w.Age, w.Shards, w.Open, w.Served = false, time.Second, 4, 4, 3 }, // reports nothing
}

type fleet string

func (f fleet) Len() int      { return len(f) }
func (f fleet) Able(int) bool { return true }
func (f fleet) Weight() int   { return len(f) }

func (f fleet) Grade(i int, s *Shard) Grade { return new(f.At(i)).Grade(*s) }

func (f fleet) At(i int) Worker {
	w := Worker{Reports: true, Process: Process{Age: time.Hour, Weight: 1, SinceFailure: Never, SinceFailedLoad: Never, SinceFailedPrepare: Never}}
	kinds[rune(f[i])](&w)
	return w
}

func TestWhoMayTakeAShard(t *testing.T) {
	for _, c := range []struct {
		shard       Shard
		pool, wants fleet
	}{
		{Shard{}, "slnq", "slnq"},
		{Shard{}, "t", "t"},
		{Shard{}, "st", "s"},
		{Shard{}, "stt", "stt"},
		{Shard{}, "sstt", "ss"},
		{Shard{}, "sttt", "sttt"},
		{Shard{}, "su", "s"},
		{Shard{}, "sfffddpeee", "s"},
		{Shard{}, "tf", "t"},
		{Shard{}, "fd", "fd"},
		{Shard{}, "sFrb", "sFb"},
		{Shard{Led: true}, "sub", "su"},
		{Shard{Led: true}, "bt", "b"},
		{Shard{ColdStart: true}, "stef", "ste"},
		{Shard{Failed: true}, "sFf", "s"},
		{Shard{Failed: true}, "Fft", "F"},
		{Shard{Failed: true, Retry: true}, "sFfdt", "sFf"},
	} {
		p, got := Pool{Shard: c.shard, Workers: c.pool}, fleet("")
		for i := range c.pool {
			if w := c.pool.At(i); !p.Skips(w.Grade(c.shard)) {
				got += c.pool[i : i+1]
			}
		}
		if got != c.wants {
			t.Errorf("%+v may go to %q of %q, want %q", c.shard, got, c.pool, c.wants)
		}
	}
}

func TestRoom(t *testing.T) {
	for kind, want := range map[fleet]struct {
		room int
		why  Reason
	}{
		"s": {8, ""}, "n": {2, ""}, "t": {0, Stalled}, "l": {-5, Stalled}, "p": {0, Failing}, "P": {2, ""}, "f": {0, Failing},
		"F": {8, ""}, "d": {0, Failing}, "e": {0, Queued}, "r": {2, Queued}, "b": {16, Opening}, "q": {2, ""},
	} {
		w := kind.At(0)
		if room, why := w.step(), w.HeldBack(); room != want.room || why != want.why || w.Admits(Proposed) != (why == "") {
			t.Errorf("%q has a step of %d shards (%s), want %v", kind, room, why, want)
		}
	}
}

func TestARoundStartsASixthOfTheMovesAndAtLeastFour(t *testing.T) {
	for planned, want := range map[int]int{1: 4, 29: 4, 30: 5, 1000: 166} {
		if got := MovesPerRound(planned); got != want {
			t.Errorf("a round starts %d of %d planned moves, want %d", got, planned, want)
		}
	}
}

func TestPatienceWithTheFirstWorker(t *testing.T) {
	for pool, want := range map[fleet]time.Duration{"tss": 12 * time.Second, "tsl": 130 * time.Second, "tts": Never, "tn": Never, "lss": Never} {
		p, w := Pool{Workers: pool}, pool.At(0)
		if got := p.Patience(&w); got != want {
			t.Errorf("%q: got %v, want %v", pool, got, want)
		}
	}
}

func TestTheLimitIsTwiceTheFairShare(t *testing.T) {
	for size, want := range map[int]bool{17: true, 18: false} {
		p := Pool{Shard: Shard{SetSize: size}, Workers: fleet("snnn")}
		if w := p.Workers.At(0); p.Overloads(&w) != want {
			t.Errorf("a ninth of %d shards overloads one of four workers: want %t", size, want)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	for _, c := range []struct {
		n      uint32
		failed int
		want   time.Duration
	}{
		{1, 1, 250 * time.Millisecond}, {3, 10_000, time.Second}, {MaxRetries, 256, 4 * time.Second}, {MaxRetries, 512, 8 * time.Second},
		{99, core.MaxScopes, 30 * time.Second},
	} {
		if got := RetryAfter(c.n, c.failed); got != c.want {
			t.Errorf("retry %d of %d failed shards waits %v, want %v", c.n, c.failed, got, c.want)
		}
	}
}

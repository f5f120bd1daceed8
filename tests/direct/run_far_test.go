package direct_test

import (
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/internal/system/runenv"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

const far = 300 * time.Millisecond

// farRun is a start of omnirelay run with a far store, which nothing reaches after the exit. Its command exits with 7.
func (f *fleet) farRun(job client.Job, timeout time.Duration, signals <-chan os.Signal, work func()) (code int) {
	run := &meshrun.Run{Job: job, Timeout: timeout, Note: func(string) {}, Hint: func(...string) string { return "" }}
	o := run.Member(client.Options{MemberID: "app", Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness})
	link := f.Link(far)
	f.Cleanup(func() { <-time.After(2 * time.Minute) })                 // a real process would not finish closing
	defer time.AfterFunc(far/2, func() { link.Set(memstore.Refusing) }) // what it has sent still arrives
	c, err := run.OpenStore(f.Context(), direct.Options{Store: "memory", Open: link.Open, Member: o}, direct.Start)
	if err == nil {
		err = run.Supervise(runenv.With(f.Context(), script(func() int { work(); return 7 })), c, supervisor.Command{}, signals, nil)
		run.Close(c)
	}
	if exit, ok := errors.AsType[*meshrun.Exit](err); ok {
		return exit.Code
	} else if err != nil {
		f.Fatal(err)
	}
	return 0
}

// atEveryStage calls test for a job and a service, with times from the start of a far process until after its election.
func atEveryStage(t *testing.T, test func(f *fleet, job client.Job, at time.Duration)) {
	for _, job := range []client.Job{onlyOnce, {Scope: onlyOnce.Scope}} {
		for at := 50 * time.Millisecond; at < 10*far; at += 230 * time.Millisecond {
			withFleet(t, func(f *fleet) {
				f.near(client.Options{}).exit()
				if test(f, job, at); f.Failed() {
					f.Logf("with the key %q, at %v", job.Key, at)
				}
			})
		}
	}
}

func (f *fleet) wantFreeScope() {
	f.Helper()
	if err := f.near(client.Options{}).Lock(f.limited(time.Second), onlyOnce.Scope, nothing); err != nil {
		f.Errorf("the scope is not free: %v", err)
	}
}

func TestAFarRunGetsAFreeScopeWhateverItsTimeout(t *testing.T) {
	atEveryStage(t, func(f *fleet, job client.Job, timeout time.Duration) {
		ran := false
		if code := f.farRun(job, timeout, nil, func() { ran = true }); code != 7 || !ran {
			f.Errorf("exit code %d; it ran: %t", code, ran)
		}
	})
}

func TestAFarRunBehindALeaderSaysSoAndLeavesNothing(t *testing.T) {
	atEveryStage(t, func(f *fleet, job client.Job, timeout time.Duration) {
		_, leader := f.holdKey("other")
		if code := f.farRun(job, 2*timeout, nil, func() {}); code != meshrun.ExitTimedOut {
			f.Errorf("exit code %d", code)
		}
		close(leader.finish)
		f.wantFreeScope()
	})
}

func TestSilenceEndsTheOvertimeOfAFarRun(t *testing.T) {
	atEveryStage(t, func(f *fleet, job client.Job, silentFrom time.Duration) {
		f.holdKey("other")
		began := time.Now()
		time.AfterFunc(silentFrom, func() { f.Set(memstore.Silent) })
		if f.farRun(job, time.Second, nil, func() {}); time.Since(began) > max(time.Second, silentFrom)+time.Second/2 {
			f.Errorf("it ended after %v", time.Since(began))
		}
	})
}

func TestASignalledFarRunReleasesItsScopeInHalfASecond(t *testing.T) {
	atEveryStage(t, func(f *fleet, job client.Job, works time.Duration) {
		var ended time.Time
		signals := make(chan os.Signal, 1)
		f.farRun(job, time.Minute, signals, func() {
			signals <- syscall.SIGTERM
			ended = <-time.After(works)
		})
		if time.Since(ended) > time.Second/2 {
			f.Errorf("it exited %v after its command", time.Since(ended))
		}
		f.wantFreeScope()
	})
}

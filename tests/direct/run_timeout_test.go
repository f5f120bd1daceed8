package direct_test

import (
	"errors"
	"log/slog"
	"os"
	"strings"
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

func (f *fleet) openFor(run *meshrun.Run) *client.Client {
	o := run.Member(client.Options{MemberID: "app", Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness})
	c, err := run.OpenStore(f.Context(), direct.Options{Store: "memory", Open: f.Link(time.Millisecond).Open, Member: o}, direct.Start)
	if err != nil {
		f.Fatal(err)
	}
	return c
}

// giveUp is a start of omnirelay run that ends after a time without running its command. opened is called once the store is open.
func (f *fleet) giveUp(ttl, after time.Duration, bySignal bool, opened func()) (err error) {
	run := &meshrun.Run{Job: onlyOnce, TTL: ttl, Timeout: after, Note: func(string) {}, Hint: func(...string) string { return "" }}
	signals, began := make(chan os.Signal, 1), time.Now()
	if bySignal {
		run.Timeout = 0
		time.AfterFunc(after, func() { signals <- syscall.SIGTERM })
	}
	c := f.openFor(run)
	opened()
	err = run.Supervise(f.Context(), c, supervisor.Command{}, signals, nil)
	if run.Close(c); time.Since(began) > after+time.Second/2 {
		f.Errorf("it ended after %v: %v", time.Since(began), err)
	}
	<-time.After(time.Minute) // a real process would exit, and not finish closing
	return err
}

func TestARunGivesUpInTimeWhileTheStoreHangs(t *testing.T) {
	for _, bySignal := range []bool{false, true} {
		for _, from := range []time.Duration{0, time.Second, 2900 * time.Millisecond} {
			withFleet(t, func(f *fleet) {
				f.holdKey("other")
				if f.giveUp(0, 3*time.Second, bySignal, func() { time.AfterFunc(from, func() { f.Set(memstore.Silent) }) }) == nil {
					f.Error("it reported a success")
				}
			})
		}
	}
}

func TestARunWithAShortTimeoutGivesUpInTimeWhileTheStoreHangs(t *testing.T) {
	for timeout := 50 * time.Millisecond; timeout < 1200*time.Millisecond; timeout += 200 * time.Millisecond {
		for _, from := range []time.Duration{0, timeout / 3} {
			withFleet(t, func(f *fleet) {
				f.holdKey("other")
				if f.giveUp(0, timeout, false, func() { time.AfterFunc(from, func() { f.Set(memstore.Silent) }) }) == nil {
					f.Errorf("timeout %v: it reported a success", timeout)
				}
			})
		}
	}
}

func TestARunThatCannotWaitForARestartNamesItsSettings(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.near(client.Options{}).exit()
		f.restart(0, nil)
		if err := f.giveUp(12*time.Second, 3*time.Second, false, func() {}); err == nil || !strings.Contains(err.Error(), "12s for old leases to end; set the timeout (--timeout)") {
			f.Errorf("got %v", err)
		}
	})
}

// script is a machine whose command calls it, and exits with its result.
type script func() int

func (script) Boottime() int64                               { return int64(virtualClock{}.Now()) }
func (s script) Start([]string, int64, int64) runenv.Command { return s }
func (script) Extend(int64, int64)                           {}
func (script) Stop()                                         {}
func (script) Kill()                                         {}
func (s script) Wait(func()) (int, bool)                     { return s(), true }

func TestARunThatFailsInAnOutageDoesNotBlockItsRetry(t *testing.T) {
	const outage = 25 * time.Second
	for _, signalled := range []bool{false, true} {
		withFleet(t, func(f *fleet) {
			var said string
			run := &meshrun.Run{
				Job: client.Job{Scope: onlyOnce.Scope, Key: "k"}, Timeout: 5 * time.Minute,
				Note: func(text string) { said = text }, Hint: func(words ...string) string { return strings.Join(words, " ") },
			}
			c, signals, began := f.openFor(run), make(chan os.Signal, 1), time.Now()
			time.AfterFunc(outage, func() { f.Set(memstore.Up) })
			if signalled {
				time.AfterFunc(time.Second, func() { signals <- syscall.SIGTERM })
			}
			err := run.Supervise(runenv.With(f.Context(), script(func() int { f.Set(memstore.Silent); return 7 })), c, supervisor.Command{}, signals, nil)
			if exit, ok := errors.AsType[*meshrun.Exit](err); !ok || exit.Code != 7 || signalled && time.Since(began) > 1500*time.Millisecond {
				f.Errorf("got %v after %v", err, time.Since(began))
			}
			if run.Close(c); strings.Contains(said, "jobs end") != signalled {
				f.Errorf("its last words are %q", said)
			}
			<-time.After(outage - time.Since(began))
			if ran, err := f.near(client.Options{}).RunJob(f.limited(time.Second), run.Job, nothing); !ran && !signalled {
				f.Errorf("the retry did not run: %v", err)
			}
		})
	}
}

func TestASignalEndsARunInTimeWhileTheStoreHangs(t *testing.T) {
	const works = 200 * time.Millisecond
	for _, key := range []string{"", "k"} {
		for _, after := range []time.Duration{works / 2, time.Second, 6 * time.Second} {
			withFleet(t, func(f *fleet) {
				run := &meshrun.Run{Job: client.Job{Scope: onlyOnce.Scope, Key: key}, Timeout: time.Minute, Note: func(string) {}}
				c, signals := f.openFor(run), make(chan os.Signal, 1)
				var due time.Time
				command := script(func() int {
					f.Set(memstore.Silent)
					due = time.Now().Add(max(after, works))
					time.AfterFunc(after, func() { signals <- syscall.SIGTERM })
					<-time.After(works)
					return 7
				})
				err := run.Supervise(runenv.With(f.Context(), command), c, supervisor.Command{}, signals, nil)
				if run.Close(c); time.Since(due) > time.Second/2 {
					f.Errorf("key %q, signal after %v: it ended %v late: %v", key, after, time.Since(due), err)
				}
				<-time.After(time.Minute) // a real process would exit, and not finish closing
			})
		}
	}
}

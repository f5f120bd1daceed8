package direct_test

import (
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/internal/direct"
	"github.com/omnirelay/leadership/internal/direct/memstore"
	"github.com/omnirelay/leadership/internal/meshrun"
)

// giveUp is a start of omnirelay run that ends after 3 s without running its command. opened is called once the store is open.
func (f *fleet) giveUp(ttl time.Duration, bySignal bool, opened func()) (err error) {
	const after = 3 * time.Second
	run := &meshrun.Run{Job: onlyOnce, TTL: ttl, Timeout: after, Note: func(string) {}, Hint: func(...string) string { return "" }}
	signals, began := make(chan os.Signal, 1), time.Now()
	if bySignal {
		run.Timeout = 0
		time.AfterFunc(after, func() { signals <- syscall.SIGTERM })
	}
	o := run.Member(client.Options{MemberID: "app", Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness})
	c, err := run.OpenStore(f.Context(), direct.Options{Store: "memory", Open: f.Link(time.Millisecond).Open, Member: o}, direct.Start)
	if err != nil {
		f.Fatal(err)
	}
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
				if f.giveUp(0, bySignal, func() { time.AfterFunc(from, func() { f.Set(memstore.Silent) }) }) == nil {
					f.Error("it reported a success")
				}
			})
		}
	}
}

func TestARunThatCannotWaitForARestartNamesItsSettings(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.near(client.Options{}).exit()
		f.restart(0, nil)
		if err := f.giveUp(12*time.Second, false, func() {}); err == nil || !strings.Contains(err.Error(), "12s for old leases to end; set the timeout (--timeout)") {
			f.Errorf("got %v", err)
		}
	})
}

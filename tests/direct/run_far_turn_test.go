package direct_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

// leaveRequest stores the longest request for a turn, as a far copy does that then dies.
func (f *fleet) leaveRequest() {
	log, err := f.Link(0).Open(f.Context(), nil)
	if err != nil {
		f.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	request := store.Cell{Name: "t-2", Value: fmt.Appendf(nil, "2 1 1 %d %d", 2*time.Second, time.Now().UnixNano())}
	if r := log.Do(f.Context(), &store.Call{Renew: &store.Renew{Hints: []store.Cell{request}}}); r.Status != store.OK {
		f.Fatal(r.Text)
	}
}

func TestWaitingForATurnIsNotSilence(t *testing.T) {
	atEveryStage(t, func(f *fleet, job client.Job, timeout time.Duration) {
		f.leaveRequest()
		if code := f.farRun(job, timeout, nil, func() {}); code != 7 {
			f.Errorf("exit code %d", code)
		}
	})
}

func TestADeadCopysTurnIsHonouredOnlyOnce(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.near(client.Options{}).exit()
		f.leaveRequest()
		for n, waits := range []bool{true, false, false} {
			began, p := time.Now(), f.near(client.Options{TTL: 10 * time.Second})
			if err := p.Lock(f.Context(), onlyOnce.Scope, nothing); err != nil || time.Since(began) > time.Second != waits {
				f.Errorf("process %d returned %v after %v; it should wait: %t", n, err, time.Since(began), waits)
			}
			p.exit()
		}
	})
}

// Behind a pooler, no notification makes a copy fetch during the pause after its second refused append.
func TestAPauseAfterConflictsIsNotSilence(t *testing.T) {
	atEveryStage(t, func(f *fleet, job client.Job, at time.Duration) {
		f.Store = memstore.New(false)
		other := f.near(client.Options{TTL: 10 * time.Second})
		for _, after := range []time.Duration{at, at + 3*far} {
			defer time.AfterFunc(after, func() { _ = other.Lock(f.Context(), client.Scope{ID: "other"}, nothing) }).Stop()
		}
		if code := f.farRun(job, time.Second, nil, func() {}); code != 7 {
			f.Errorf("exit code %d", code)
		}
	})
}

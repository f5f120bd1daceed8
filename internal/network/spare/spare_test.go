package spare

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

const (
	timeout = time.Second
	quick   = time.Millisecond
	never   = time.Hour
)

// fakeStore is a store and the network to it.
type fakeStore struct {
	mu      sync.Mutex
	takes   [kinds]time.Duration
	refuses bool // new connections
	dead    int  // so many of the first connections lose all requests
	lose    int  // so many of the next requests are lost, as on one connection of a pool
	locked  bool // writes end with ErrLocked
	proves  bool // proofs wait for the disk as writes do; otherwise they are reads
	counts
}

type counts struct{ opened, closed, reads, writes int }

func (s *fakeStore) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *fakeStore) forget() { s.with(func() { s.dead = s.opened }) }
func (s *fakeStore) take(read, write time.Duration) {
	s.with(func() { s.takes = [kinds]time.Duration{read, write} })
}

func (s *fakeStore) count() (c counts) {
	synctest.Wait()
	s.with(func() { c = s.counts })
	return c
}

// fakeDriver has one connection.
type fakeDriver struct {
	*fakeStore
	number  int
	refused bool
	ended   chan struct{}
}

func (s *fakeStore) Spare() Driver {
	d := &fakeDriver{fakeStore: s, ended: make(chan struct{})}
	s.with(func() { d.number, d.refused, s.opened = s.opened, s.refuses, s.opened+1 })
	return d
}

func (d *fakeDriver) request(ctx context.Context, kind int, count *int) error {
	if d.refused {
		return errors.New("the login has expired")
	}
	takes, answer := never, error(nil)
	d.with(func() {
		if kind == write && d.locked {
			answer = ErrLocked
		}
		if kind == proof {
			kind = map[bool]int{false: read, true: write}[d.proves]
		}
		if *count++; d.number >= d.dead && d.lose == 0 {
			takes = d.takes[kind]
		}
		d.lose = max(d.lose-1, 0)
	})
	select {
	case <-time.After(takes):
		return answer
	case <-d.ended:
		return errors.New("closed")
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *fakeDriver) Look(ctx context.Context, r store.Range) (store.Sight, error) {
	if r.Prove {
		return store.Sight{}, d.request(ctx, proof, &d.reads)
	}
	return store.Sight{}, d.request(ctx, read, &d.reads)
}

func (d *fakeDriver) Change(ctx context.Context, _ *store.Change) (uint64, error) {
	return 1, d.request(ctx, write, &d.writes)
}

func (d *fakeDriver) Watch(ctx context.Context, changed func()) { changed(); <-ctx.Done() }
func (d *fakeDriver) Addresses() []string                       { return nil }
func (d *fakeDriver) MonotonicOnly() bool                       { return false }

func (d *fakeDriver) Close() error {
	d.with(func() { d.closed++ })
	close(d.ended)
	return nil
}

type requester interface {
	Look(context.Context, store.Range) (store.Sight, error)
	Change(context.Context, *store.Change) (uint64, error)
}

func ask(to requester, kind int, within time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	if kind != write {
		_, err = to.Look(ctx, store.Range{Prove: kind == proof})
	} else {
		_, err = to.Change(ctx, &store.Change{})
	}
	return err
}

// later makes a request after a pause, and returns a function that waits for its result.
func later(pause time.Duration, to requester, kind int, within time.Duration) func() error {
	result := make(chan error, 1)
	time.AfterFunc(pause, func() { result <- ask(to, kind, within) })
	return func() error { return <-result }
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// onQuickStore runs a test after one read and one write, and then checks that Close leaves no connection open.
func onQuickStore(t *testing.T, test func(*testing.T, *fakeStore, *Cells)) {
	virtual.Test(t, func(t *testing.T) {
		s := &fakeStore{takes: [kinds]time.Duration{quick, quick}}
		c := New(s.Spare())
		must(t, ask(c, read, timeout), ask(c, write, timeout))
		test(t, s, c)
		must(t, c.Close())
		if n := s.count(); n.opened != n.closed {
			t.Errorf("after Close: %+v", n)
		}
	})
}

func TestADeadConnectionCostsHalfATimeoutAndRepeatsNoWrite(t *testing.T) {
	onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
		watches := make(chan bool, 10)
		go c.Watch(t.Context(), func() { watches <- true })
		for round := 1; round <= 3; round++ {
			before, began := s.count(), time.Now()
			s.forget()
			var reads, writes []func() error
			for range 100 {
				reads, writes = append(reads, later(timeout/4, c, read, timeout)), append(writes, later(timeout/4, c, write, timeout))
			}
			if err := ask(c, write, timeout); !errors.Is(err, errReplaced) {
				t.Fatalf("the late write: %v", err)
			}
			for i := range reads {
				if r, w := reads[i](), writes[i](); r != nil || !errors.Is(w, errReplaced) {
					t.Fatalf("a read got %v, and a write %v", r, w)
				}
			}
			must(t, ask(c, write, timeout))
			n := s.count()
			if took := time.Since(began); took != timeout/2+3*quick || n.opened != round+1 || n.closed != round || n.writes != before.writes+102 || len(watches) != round+1 {
				t.Fatalf("round %d took %v, with %+v and %d watches", round, took, n, len(watches))
			}
		}
	})
}

// The bare driver is what releases without spares did.
func TestASlowOrFarStoreGetsNothingMore(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		first, then [kinds]time.Duration
		spares      int
		flaps       bool // between first and then
	}{
		"far":                                {first: [kinds]time.Duration{300 * ms, 600 * ms}},
		"too far for two requests in a call": {first: [kinds]time.Duration{700 * ms, 700 * ms}},
		"always too slow":                    {first: [kinds]time.Duration{3 * timeout, 3 * timeout}},
		"writes always too slow":             {first: [kinds]time.Duration{quick, 3 * timeout}},
		"suddenly slow":                      {first: [kinds]time.Duration{quick, quick}, then: [kinds]time.Duration{50 * ms, 450 * ms}},
		// These look like a dead connection, once.
		"slow now and then":        {first: [kinds]time.Duration{quick, quick}, then: [kinds]time.Duration{900 * ms, 900 * ms}, spares: 1, flaps: true},
		"suddenly too slow":        {first: [kinds]time.Duration{quick, quick}, then: [kinds]time.Duration{3 * timeout, 3 * timeout}, spares: 1},
		"writes suddenly too slow": {first: [kinds]time.Duration{quick, quick}, then: [kinds]time.Duration{quick, 3 * timeout}, spares: 1},
		"hangs":                    {first: [kinds]time.Duration{quick, quick}, then: [kinds]time.Duration{never, never}, spares: 1},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				play := func(wrap func(Driver) requester) counts {
					s := &fakeStore{takes: c.first}
					to := wrap(s.Spare())
					for i := range 100 {
						if s.take(c.first[read], c.first[write]); i >= 10 && c.then[read] > 0 && (!c.flaps || i%10 == 0) {
							s.take(c.then[read], c.then[write])
						}
						end := time.Now().Add(timeout) // as in a call that reads the head and then changes it
						if _ = ask(to, read, timeout); time.Until(end) > 0 {
							_ = ask(to, write, time.Until(end))
						}
						_ = ask(to, write, timeout)
					}
					return s.count()
				}
				want, got := play(func(d Driver) requester { return d }), play(func(d Driver) requester { return New(d) })
				want.opened, want.closed, want.reads = want.opened+c.spares, c.spares, want.reads+c.spares
				if got != want {
					t.Errorf("got %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestAnswersOnOtherConnectionsDoNotHideADeadOne(t *testing.T) {
	onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
		s.with(func() { s.lose = 1 })
		began, other := time.Now(), later(timeout/2-quick/2, c, read, timeout) // it ends while the spare is being tried
		if err := ask(c, write, timeout); !errors.Is(err, errReplaced) || time.Since(began) != timeout/2+quick {
			t.Errorf("the lost write got %v after %v", err, time.Since(began))
		}
		must(t, other())
	})
}

// A registrar gives its publications of audit records four times as long as its heartbeats, which must wait for them.
func TestAChangeThatHoldsUpAMoreUrgentOneIsLateEarlier(t *testing.T) {
	onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
		log := stores.New(c, "one")
		beat := func(within time.Duration) *store.Reply {
			return log.Do(t.Context(), &store.Call{Timeout: within, Confirm: &store.Confirm{Beat: true}})
		}
		must(t, ask(c, proof, timeout))
		s.forget()
		var patient sync.WaitGroup
		defer patient.Wait()
		patient.Go(func() { beat(4 * timeout) })
		synctest.Wait()
		began := time.Now()
		if r := beat(timeout); r.Status == store.Failed || time.Since(began) > timeout/2+3*quick {
			t.Errorf("after %v: %s", time.Since(began), r.Text)
		}
	})
}

func TestOnlyASmallChangeOfTheHeadIsHurried(t *testing.T) {
	head := []byte("head")
	for name, want := range map[string]struct {
		change store.Change
		err    error
	}{
		"small":   {store.Change{Head: head}, errReplaced},
		"large":   {store.Change{Head: head, Write: []store.Cell{{Value: make([]byte, maxHurriedBytes)}}}, nil},
		"no head": {},
	} {
		t.Run(name, func(t *testing.T) {
			onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
				s.take(quick, timeout)
				time.AfterFunc(timeout/2, c.Hurry)
				if _, err := c.Change(t.Context(), &want.change); !errors.Is(err, want.err) {
					t.Errorf("got %v, want %v", err, want.err)
				}
			})
		})
	}
}

// PostgreSQL answers plain reads at once, while other requests wait for its disk, a standby or a lock.
func TestADatabaseWithSlowCommitsGetsOneSpare(t *testing.T) {
	for name, round := range map[string]func(*testing.T, *fakeStore, *Cells){
		"the disk stalls now and then": func(t *testing.T, s *fakeStore, c *Cells) {
			s.take(quick, timeout*3/4)
			must(t, ask(c, write, timeout))
			s.take(quick, quick)
			must(t, ask(c, write, timeout))
		},
		"the standby is down": func(t *testing.T, s *fakeStore, c *Cells) {
			s.take(quick, never)
			if must(t, ask(c, read, timeout)); ask(c, proof, timeout) == nil {
				t.Fatal("the proof was answered")
			}
		},
		"reads queue behind a write that waits for a lock": func(t *testing.T, s *fakeStore, c *Cells) {
			s.with(func() { s.locked = true })
			s.take(quick, timeout*3/4)
			must(t, ask(c, read, timeout))
			blocked := later(0, c, write, timeout+4*quick)
			time.AfterFunc(quick/2, func() { s.take(timeout*3/4, 0) })
			time.AfterFunc(2*quick, func() { s.take(quick, 0) })
			if must(t, later(quick, c, read, timeout)()); !errors.Is(blocked(), ErrLocked) {
				t.Fatal("the write was not refused")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
				s.with(func() { s.proves = true })
				must(t, ask(c, proof, timeout))
				for range 20 {
					round(t, s, c)
				}
				if n := s.count(); n.opened != 2 {
					t.Errorf("got %+v, want one spare", n)
				}
			})
		})
	}
}

func TestTheOldConnectionStaysUntilTheSpareAnswers(t *testing.T) {
	for name, trouble := range map[string]func(*fakeStore){
		"the spare is refused":      func(s *fakeStore) { s.with(func() { s.refuses = true }) },
		"the old one answers first": func(s *fakeStore) { s.take(timeout/2, timeout*3/4) },
	} {
		t.Run(name, func(t *testing.T) {
			onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
				old := c.currentClient()
				s.take(quick, timeout*3/4)
				trouble(s)
				must(t, ask(c, write, timeout), later(2*answerWithin, c, write, timeout)())
				if n := s.count(); c.currentClient() != old || n.opened != 2 || n.closed != 1 {
					t.Errorf("the old connection was replaced, or the spare is left: %+v", n)
				}
			})
		})
	}
}

func TestAfterASlowAnswerADeadConnectionCostsAWholeTimeout(t *testing.T) {
	onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
		s.take(timeout*3/4, quick)
		must(t, ask(c, read, timeout))
		s.take(quick, quick)
		for _, want := range []time.Duration{timeout, timeout / 2} {
			must(t, ask(c, read, timeout), ask(c, write, timeout))
			s.forget()
			began := time.Now()
			if err := ask(c, write, timeout); err == nil || ask(c, read, timeout) != nil || time.Since(began) > want+2*quick || time.Since(began) < want {
				t.Errorf("got %v after %v, want %v", err, time.Since(began), want)
			}
			time.Sleep(slowFor)
		}
	})
}

func TestAnEarlierUploadOutlastsTheReplacement(t *testing.T) {
	onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
		s.take(quick, 5*timeout)
		upload := later(0, c, write, never)
		if later(quick, c, write, timeout)() == nil {
			t.Fatal("the write was answered")
		}
		must(t, upload())
		if n := s.count(); n.opened != 2 || n.closed != 1 {
			t.Errorf("after the upload: %+v", n)
		}
	})
}

func TestCloseEndsTheSpareAndTheCalls(t *testing.T) {
	var waiting func() error
	onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
		s.take(never, never)
		waiting = later(0, c, read, never/2)
		if ask(c, write, timeout) == nil || s.count().opened != 2 {
			t.Error("no spare is being tried")
		}
		t.Cleanup(func() {
			if err := waiting(); err == nil || err.Error() != "closed" {
				t.Errorf("the waiting read got %v", err)
			}
		})
	})
}

func TestACancelledRequestIsNotLate(t *testing.T) {
	onQuickStore(t, func(t *testing.T, s *fakeStore, c *Cells) {
		s.take(never, never)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(timeout, cancel)
		if _, err := c.Look(ctx, store.Range{}); err == nil || s.count().opened != 1 {
			t.Errorf("got %v and %+v", err, s.count())
		}
	})
}

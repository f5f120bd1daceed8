package alarm

import (
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// sleepyMachine runs in virtual time, and can be suspended. Its alarm is the one that counts suspensions.
type sleepyMachine struct {
	start     time.Time
	suspended atomic.Int64
	readings  atomic.Int64
	alarm     Alarm
	setTo     time.Duration
}

func (m *sleepyMachine) now() int64 { return int64(time.Since(m.start)) + m.suspended.Load() }

func (m *sleepyMachine) Set(at time.Duration) {
	m.setTo = at
	m.alarm.Set(at - time.Duration(m.now()))
}

func (m *sleepyMachine) Close() { m.alarm.Close() }

func (m *sleepyMachine) suspend(d time.Duration) {
	if m.suspended.Add(int64(d)); m.alarm != nil {
		m.Set(m.setTo)
	}
}

// onMachines runs f with an alarm that counts suspensions, and without one.
func onMachines(t *testing.T, f func(t *testing.T, m *sleepyMachine, q *queue, polls bool)) {
	for name, polls := range map[string]bool{"kernel": false, "polling": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &sleepyMachine{start: time.Now()}
				f(t, m, &queue{now: func() int64 { m.readings.Add(1); return m.now() }, sinceBoot: func(ring func()) Alarm {
					if polls {
						return nil
					}
					m.alarm = newPortable(ring)
					return m
				}}, polls)
			})
		})
	}
}

func into(wake chan<- struct{}) func() { return func() { wake <- struct{}{} } }

func pass(d time.Duration) {
	time.Sleep(d) // virtual time
	synctest.Wait()
}

func TestAWakerWakesAfterASuspensionAndPollsOnlyIfItMust(t *testing.T) {
	const poll = 100 * time.Millisecond
	onMachines(t, func(t *testing.T, m *sleepyMachine, q *queue, polls bool) {
		q.join(nil, poll/10).Close() // the queue must start afresh after its last waker has left
		patient, wake := make(chan struct{}, 1), make(chan struct{}, 1)
		first, second := q.join(into(patient), time.Minute), q.join(into(wake), poll)
		defer first.Close()
		defer second.Close()
		first.At(int64(3 * time.Hour))
		second.At(int64(time.Hour))
		m.readings.Store(0)
		pass(10 * poll)
		if n := m.readings.Load(); len(wake) > 0 || polls != (n > 0) || n > 20 {
			t.Fatalf("before the suspension: %d wake-ups, and %d readings of the clock", len(wake), n)
		}
		m.suspend(2 * time.Hour)
		if pass(0); polls {
			pass(poll)
		}
		if len(wake) != 1 || len(patient) != 0 {
			t.Errorf("after the suspension: %d wake-ups that are due, and %d that are not", len(wake), len(patient))
		}
	})
}

func TestEachWakerWakesOnceAtItsLatestTime(t *testing.T) {
	onMachines(t, func(t *testing.T, m *sleepyMachine, q *queue, _ bool) {
		type user struct {
			*Waker
			wake chan struct{}
			due  int64
		}
		join := func() *user {
			wake := make(chan struct{}, 1)
			return &user{q.join(into(wake), time.Hour), wake, never}
		}
		rng, users := rand.New(rand.NewPCG(1, 2)), []*user{join(), join(), join(), join(), join(), join(), join()}
		for range 1000 {
			if i := rng.IntN(len(users)); rng.IntN(5) == 0 {
				users[i].Close()
				users[i] = join()
			} else {
				users[i].due = m.now() + int64(time.Duration(rng.IntN(12)-1)*time.Second)
				users[i].At(users[i].due)
			}
			pass(time.Second)
			for i, u := range users {
				if woken := len(u.wake) > 0; woken != (u.due <= m.now()) {
					t.Fatalf("waker %d is due at %d; woken at %d: %t", i, u.due, m.now(), woken)
				} else if woken {
					<-u.wake
					u.due = never
				}
			}
		}
		for _, u := range users {
			u.Close()
		}
	})
}

func TestTheMachinesWakerPollsOnlyOutsideLinux(t *testing.T) {
	wake := make(chan struct{}, 1)
	w := NewWaker(into(wake), time.Hour)
	defer w.Close()
	at := clock.Boottime() + int64(time.Millisecond)
	w.At(at)
	if <-wake; clock.Boottime() < at {
		t.Error("it woke early")
	}
	if polls := w.queue.poll != 0; polls != (runtime.GOOS != "linux") {
		t.Errorf("polls: %t", polls)
	}
}

package virtualcluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/leadershiptest"
)

// rivals are two members that stand for the scope, and the one that leads it.
func rivals(t *testing.T) (c *leadershiptest.Cluster, w *watch, leading *client.Client) {
	c, w = leadershiptest.Start(t, leadershiptest.Options{}), &watch{t: t}
	leading = c.Member(client.Options{MemberID: "alice"})
	w.stand(leading)
	if now := w.leader(0); now.who != "alice" {
		t.Fatalf("%q leads", now.who)
	}
	w.stand(c.Member(client.Options{MemberID: "bob"}))
	return c, w, leading
}

// A member that nobody hears any more is replaced when its lease is over, and has stopped by
// then: watch looks.
func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w, _ := rivals(t)
		defer w.over()
		time.Sleep(2 * time.Minute)
		if now := w.leader(0); now.who != "alice" || now.fence != 1 {
			t.Errorf("after 2 quiet minutes %s leads under fence %d", now.who, now.fence)
		}
		cut := time.Now()
		c.Cut("alice")
		if now := w.leader(1); now.who != "bob" {
			t.Errorf("%q leads after alice", now.who)
		}
		if took := time.Since(cut); took > core.DefaultTTL*11/10 {
			t.Errorf("the scope had a leader again after %v", took)
		}
	})
}

// A process that stood still for longer than its lease knows so at its first step.
func TestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w, alice := rivals(t) // w.over would count a process that stands still as one that acts
		led := w.leader(0).ctx
		c.Pause("alice")
		time.Sleep(8 * time.Second)
		if err := led.Err(); err != nil {
			t.Fatalf("it did not stand still: %v", err)
		}
		c.Resume("alice")
		if led.Err() == nil || client.Leading(led) == nil {
			t.Error("its context has not ended")
		}
		if token, holds := alice.Holds(scope); holds {
			t.Errorf("it holds %+v", token)
		}
		if now := w.leader(0); now.who != "bob" {
			t.Errorf("%q leads", now.who)
		}
	})
}

// Timers do not fire while a machine is suspended, nor at once when it wakes up.
func TestSuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w, alice := rivals(t)
		defer w.over()
		led := w.leader(0).ctx
		c.Suspend("alice", time.Minute)
		if _, holds := alice.Holds(scope); holds || led.Err() == nil {
			t.Error("it believes to lead")
		}
		woke := time.Now()
		<-led.Done()
		if took := time.Since(woke); took > 250*time.Millisecond {
			t.Errorf("its function was told after %v", took)
		}
		if now := w.leader(1); now.fence != 2 {
			t.Errorf("%+v", now)
		}
	})
}

// There is room for so many sessions of one member. The next life of a process that crashed as
// often waits until one has ended.
func TestRunWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w := newScenario(t, testcluster.Options{}), &watch{t: t}
		defer w.over()
		var lives []*client.Client
		const sessionsPerMember = 64
		c.limitSessions(sessionsPerMember)
		for range sessionsPerMember + 1 {
			life := c.Member(client.Options{MemberID: "alice"})
			lives = append(lives, life)
			w.stand(life)
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		for _, life := range lives[:sessionsPerMember] {
			if err := life.Close(); err != nil {
				t.Error(err)
			}
		}
		w.leader(0)
		if _, holds := lives[sessionsPerMember].Holds(scope); !holds {
			t.Error("the last one does not lead")
		}
	})
}

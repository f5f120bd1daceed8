package supervisor

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

const idleTTL = 4 * time.Second

// idleJob leads in virtual time. The test takes the place of its helpers.
type idleJob struct {
	*Job
	cluster *leadershiptest.Cluster
	orders  chan order
	last    schedule
}

func startIdle(t *testing.T, key string) *idleJob {
	j := &idleJob{cluster: leadershiptest.Start(t, leadershiptest.Options{}), orders: make(chan order, 64)}
	reports, dead, started, ended := make(chan report), make(chan struct{}), make(chan struct{}), make(chan struct{})
	j.Job = &Job{
		Client: j.cluster.Member(client.Options{MemberID: "idle", TTL: idleTTL}), Work: client.Job{Scope: client.Scope{ID: "backup"}, Key: key},
		TTL: idleTTL, Margin: idleTTL / 10, Grace: idleTTL / 5, Note: func(string) {},
		boottime: func() int64 { return time.Now().UnixNano() },
		start: func(_ Command, s schedule) (*child, error) {
			j.last = s
			close(started)
			return &child{orders: j.orders, reports: reports, dead: dead, kill: func() {}}, nil
		},
	}
	go func() {
		defer close(ended)
		_, _ = j.Run(t.Context())
	}()
	t.Cleanup(func() {
		close(reports)
		close(dead)
		<-ended
	})
	<-started
	return j
}

// step lets a moment pass, and returns how many schedules the helpers have got.
func (j *idleJob) step() int {
	time.Sleep(10 * time.Millisecond) // virtual time
	synctest.Wait()
	n := len(j.orders)
	for range n {
		j.last = (<-j.orders).Schedule
	}
	return n
}

// A supervisor can be paused at any moment, and its command then lives on the last schedule.
func TestTheHelpersHearOfEachRenewalAtOnceAndOfNothingElse(t *testing.T) {
	for name, key := range map[string]string{"service": "", "job": "k"} {
		virtual.Run(t, name, func(t *testing.T) {
			j := startIdle(t, key)
			time.Sleep(j.tick()) // virtual time
			j.step()
			renewals := j.Client.Stats().Renewals
			for end := time.Now().Add(3 * idleTTL); time.Now().Before(end); {
				orders, before := j.step(), renewals
				if renewals = j.Client.Stats().Renewals; uint64(orders) != renewals-before {
					t.Fatalf("%d schedules for %d renewals", orders, renewals-before)
				}
			}
			if renewals < 15 {
				t.Errorf("only %d renewals", renewals)
			}
		})
	}
}

// The first schedule of a lease allows for a slow clock during all of it. That must not shorten the outage that a command survives.
func TestAnUnrenewedLeaseIsUsedUpToItsGracePeriod(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		j := startIdle(t, "")
		j.cluster.Network.Cut("idle")
		for j.step(); j.now() < j.last.TermAt; {
			j.step()
		}
		needed := j.Margin + j.Grace*10/(10-slewTenths)
		if left := j.Client.Held()[0].Remaining + time.Duration(j.now()-j.last.TermAt); left < needed || left > needed+j.tick()/5 {
			t.Errorf("the command is asked to stop %v before the lease ends, want %v", left, needed)
		}
	})
}

package host

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// crowd are members of other processes.
type crowd struct {
	lost, led, keepalives atomic.Int64
}

// join lets a member live at a host until stop is closed.
func (c *crowd) join(t *testing.T, h *Host, cfg lease.MemberConfig, scopes []string, stop <-chan struct{}) {
	m, err := lease.NewMember(cfg, virtual.Clock[core.Time]{}.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range scopes {
		if err := m.Stand(&logpb.Selector{Id: id}, 0); err != nil {
			t.Fatal(err)
		}
	}
	told := make(chan core.ReplicaMessage, 256)
	at, err := h.Attach(func(msg core.ReplicaMessage) { told <- msg })
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			m.Tick(virtual.Clock[core.Time]{}.Now())
			out := m.TakeOutput()
			for _, msg := range out.Messages {
				if msg.Keepalive != nil {
					c.keepalives.Add(1)
				}
				at.Send(msg)
			}
			for _, change := range out.Changes {
				switch change.Kind {
				case lease.ChangeGained:
					c.led.Add(1)
				case lease.ChangeLost, lease.ChangeSessionLost:
					c.lost.Add(1)
				}
			}
			select {
			case msg := <-told:
				m.Step(virtual.Clock[core.Time]{}.Now(), msg)
			case <-time.After(m.Deadline().Sub(virtual.Clock[core.Time]{}.Now())):
			case <-stop:
				return
			}
		}
	}()
}

// A thousand members come up within two seconds and live in peace: none loses anything on
// the way, and a turn of a node serves many of their renewals. In virtual time, so that the
// machine's speed decides nothing.
func TestACrowdComesUpAndLosesNothing(t *testing.T) {
	const members, each = 1000, 10
	virtual.Test(t, func(t *testing.T) {
		var sent atomic.Int64
		hosts := cluster(t, 3, func(o *Options) {
			o.Member, o.Stands = nil, nil
			o.Core.ElectionTimeout, o.Core.HeartbeatInterval, o.Core.FormationMembers = 0, 0, 0
			send := o.Send
			o.Send = func(m []log.Message) { sent.Add(1); send(m) }
		})
		time.Sleep(5 * time.Second)
		var ids []string
		for i := range members * each {
			ids = append(ids, fmt.Sprintf("job/%d", i))
		}
		for some := range slices.Chunk(ids, core.MaxScopesPerCmd) {
			declare(t, hosts[0].Host, some...)
		}
		c, stop := &crowd{}, make(chan struct{})
		defer close(stop)
		for i := range members {
			cfg := lease.MemberConfig{MemberID: fmt.Sprint("m", i), Instance: fmt.Sprint("i", i), TTL: 2 * time.Second, Seed: uint64(i)}
			c.join(t, hosts[i%3].Host, cfg, ids[i*each:(i+1)*each], stop)
			time.Sleep(2 * time.Second / time.Duration(members))
		}
		time.Sleep(time.Second)
		if led := int(c.led.Load()); led != members*each {
			t.Errorf("%d of %d scopes are led", led, members*each)
		}
		sent.Store(0)
		c.keepalives.Store(0)
		time.Sleep(5 * time.Second)
		if lost := c.lost.Load(); lost > 0 {
			t.Errorf("%d leaderships and sessions were lost", lost)
		}
		t.Logf("%d keepalives; nodes sent %d times", c.keepalives.Load(), sent.Load())
		if sent.Load() > c.keepalives.Load() {
			t.Errorf("nodes sent to each other %d times for %d keepalives", sent.Load(), c.keepalives.Load())
		}
	})
}

package direct_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/external"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

const outdatedProtocol = registry.OldestServed - 1

// oldCopy is a replica that supports only the protocol of release 0.8. Its session leads the scope "work".
type oldCopy struct {
	*host.Host
	link   *memstore.Link
	token  core.Token
	halted atomic.Bool
	kill   func()
}

type noDisk struct{}

func (noDisk) Persist(log.Batch) error        { return nil }
func (noDisk) Prepare(*raftpb.Snapshot) error { return nil }

// startOld starts such a copy. Its session claims that the copy supports the given protocol.
func (f *fleet) startOld(protocol uint32, release string) *oldCopy {
	ctx, kill := context.WithCancel(f.Context())
	link := f.Link(time.Millisecond)
	c := &oldCopy{link: link, kill: kill, Host: coretest.Must(host.NewDirect(host.Options{
		Core: log.Config{
			ID: 1, Voters: []core.NodeID{1}, ClusterID: store.DirectCluster, Store: true, DirectTTL: direct.DefaultTTL,
			FormationWindow: time.Millisecond, MaxVersion: outdatedProtocol,
		},
		Log: noDisk{}, Store: coretest.Must(link.Open(ctx, nil)), Clock: virtualClock{},
	}))}
	f.tasks.Go(func() { c.halted.Store(c.Run(ctx) != nil && ctx.Err() == nil) })
	do := func(command *logpb.Command) *core.Result {
		poll.Until(f, "a ready copy", func() (ready bool) {
			c.View(func(g *registry.Registry, s replica.Status) { ready, command.Base = s.Ready, g.Revision() })
			return ready
		})
		return coretest.Must(c.Do(ctx, command))
	}
	do(coretest.Declare("declare", "work", "spare"))
	session := do(&logpb.Command{RequestId: "open", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: "billing", Process: "pod-1", TtlNs: int64(direct.DefaultTTL), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: "work"}}},
		Labels: map[string]string{registry.LabelRelease: registry.ReleaseLabel(protocol, release)},
	}}}).Session
	member := coretest.Must(c.Attach(func(core.ReplicaMessage) {}))
	f.tasks.Go(func() {
		for n, live := uint64(1), true; live; n, live = n+1, backoff.Sleep(ctx, core.KeepaliveInterval(direct.DefaultTTL)) {
			member.Send(core.MemberMessage{Keepalive: &core.Keepalive{Session: core.SessionID(session), Number: n}})
		}
	})
	poll.Until(f, "the old copy's election", func() bool { c.token = c.leader(); return c.token.Fence != 0 })
	<-time.After(2 * time.Second)
	return c
}

func (c *oldCopy) leader() (token core.Token) {
	c.View(func(g *registry.Registry, _ replica.Status) { token, _ = g.Token("work") })
	return token
}

// mortalLink counts the writes of a process. The process dies just before or just after one of them.
type mortalLink struct {
	*memstore.Link
	writes  atomic.Int32
	diesAt  int32 // 0: never
	applied bool  // the fatal write takes effect
}

func (l *mortalLink) Change(ctx context.Context, c *store.Change) (uint64, error) {
	if l.writes.Add(1) != l.diesAt {
		return l.Link.Change(ctx, c)
	}
	if l.applied {
		_, _ = l.Link.Change(ctx, c)
	}
	l.Set(memstore.Refusing)
	return 0, errors.New("the process has died")
}

func (l *mortalLink) open(ctx context.Context, _ *slog.Logger) (*stores.Log, error) {
	return stores.Open(ctx, l, store.DirectCluster)
}

func (f *fleet) mortal() *mortalLink { return &mortalLink{Link: f.Link(time.Millisecond)} }

func (f *fleet) startOn(l *mortalLink, o direct.Options) (*direct.Copy, error) {
	o.Store, o.Open, o.Member.Witness, o.Member.Logger = "memory", l.open, client.NoWitness, slog.New(slog.DiscardHandler)
	if o.Member.Clock == nil {
		o.Member.Clock = virtualClock{}
	}
	o.Member.MemberID = "app"
	c, err := direct.Start(f.Context(), o)
	if err == nil {
		f.Cleanup(func() { _ = c.Client.Close() })
	}
	return c, err
}

// stored reads the registry from the store.
func (f *fleet) stored() *registry.Registry {
	s, reader := stores.New(f.Link(0), store.DirectCluster), external.NewReader(0)
	for done := false; !done; {
		done = coretest.Must(reader.Take(s.Do(f.Context(), &store.Call{Fetch: reader.Next()})))
	}
	g, _, _ := reader.Registry()
	return g
}

func TestACopyRaisesTheRegistryOnlyAfterAnOldCopyHasStopped(t *testing.T) {
	for _, ahead := range []time.Duration{0, time.Hour} { // of the new copy's wall clock
		withFleet(t, func(f *fleet) {
			old, link, logged := f.startOld(outdatedProtocol, "0.8.0"), f.mortal(), &bytes.Buffer{}
			f.tasks.Go(func() { // the store is away for longer than a lease, and the old copy reconnects last
				<-time.After(10 * time.Second)
				if old.link.Set(memstore.Refusing); ahead == 0 {
					<-time.After(3 * time.Second / 2) // so the new copy has seen the last renewal
				}
				f.Set(memstore.Refusing)
				<-time.After(2 * direct.DefaultTTL)
				f.Set(memstore.Up)
				<-time.After(time.Second / 2)
				old.link.Set(memstore.Up)
			})
			clock := datedClock{Offset: wallclock.Offset(ahead)}
			var told string
			_, err := f.startOn(link, direct.Options{
				Member: client.Options{Clock: clock}, Logger: slog.New(slog.NewTextHandler(logged, nil)), OnRaiseWait: func(reason string) { told = reason },
			})
			const name = "billing/pod-1 (release 0.8.0). Stop every copy"
			if err == nil || !strings.Contains(err.Error(), name) || strings.Count(logged.String(), name) != 1 || !strings.Contains(told, name) {
				f.Fatalf("the start returned %v, and logged %s", err, logged)
			}
			if n := link.writes.Load(); n != 0 || old.halted.Load() || old.leader().Fence != old.token.Fence {
				f.Fatalf("after %d writes, the old copy has halted: %v; its token: %v", n, old.halted.Load(), old.leader())
			}

			killed := time.Now().Add(5 * time.Second)
			time.AfterFunc(time.Until(killed), old.kill)
			c, err := f.startOn(f.mortal(), direct.Options{})
			if late := time.Since(killed); err != nil || late < 0 || late > 2*direct.DefaultTTL || c.Protocol() != registry.OldestServed {
				f.Fatalf("%v after the old copy's end, the start returned %v", late, err)
			}
			if next := within(f, 3*direct.DefaultTTL, f.serve(process{Client: c.Client}, client.Scope{ID: "work"})); next.Fence <= old.token.Fence {
				f.Errorf("fence %d follows %d", next.Fence, old.token.Fence)
			}
		})
	}
}

// Releases 0.9 and 1.0 use an outdated registry without raising it.
func TestACopyThatCanFollowDoesNotDelayTheRaise(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.startOld(registry.OldestServed, "1.0.0")
		began := time.Now()
		if c, err := f.startOn(f.mortal(), direct.Options{}); err != nil || c.Protocol() != registry.OldestServed || time.Since(began) > time.Second {
			f.Errorf("after %v, the start returned %v", time.Since(began), err)
		}
	})
}

func TestQueriesLeaveAnOutdatedRegistryAlone(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		withFleet(t, func(f *fleet) {
			old, link := f.startOld(outdatedProtocol, "0.8.0"), f.mortal()
			old.kill()
			if <-time.After(time.Minute); restarted {
				f.Restart(nil)
			}
			tool := coretest.Must(f.startOn(link, direct.Options{Observer: true, Existing: true}))
			tool.Settle(f.Context())
			tool.CheckWrites(f.Context(), time.Second)
			<-time.After(time.Minute)
			if token, _, err := tool.Client.Leader(f.Context(), "work"); err != nil || token.Fence != old.token.Fence {
				f.Errorf("the query returned %v, %v", token, err)
			}
			if err := tool.Client.Declare(f.Context(), client.Scope{ID: "new"}); err == nil || !strings.Contains(err.Error(), "can only read it") {
				f.Errorf("a change returned %v", err)
			}
			if g := f.stored(); g.RulesVersion() != outdatedProtocol || link.writes.Load() != 0 {
				f.Fatalf("after %d writes, the registry is at protocol %d", link.writes.Load(), g.RulesVersion())
			}
			if err := tool.Upgrade(f.Context()); err != nil || tool.Protocol() != registry.ProtocolVersion {
				f.Errorf("the upgrade returned %v, at protocol %d", err, tool.Protocol())
			}
		})
	}
}

func TestAnOperatorsUpgradeNamesALiveOldCopy(t *testing.T) {
	withFleet(t, func(f *fleet) {
		old, link := f.startOld(outdatedProtocol, "0.8.0"), f.mortal()
		err := coretest.Must(f.startOn(link, direct.Options{Observer: true})).Upgrade(f.Context())
		if err == nil || !strings.Contains(err.Error(), "billing/pod-1") || link.writes.Load() != 0 || old.halted.Load() {
			f.Errorf("after %d writes, the upgrade returned %v", link.writes.Load(), err)
		}
	})
}

func TestACopyRaisesAgainIfTheStoreLosesTheRaise(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.startOld(outdatedProtocol, "0.8.0").kill()
		<-time.After(time.Minute)
		before := f.Backup()
		c := coretest.Must(f.startOn(f.mortal(), direct.Options{}))
		elected := f.serve(process{Client: c.Client}, client.Scope{ID: "spare"})
		first := within(f, time.Minute, elected)
		f.restart(time.Second, before)
		if next := within(f, time.Minute, elected); next.Fence <= first.Fence || f.stored().RulesVersion() != registry.OldestServed {
			f.Errorf("fence %d follows %d, at protocol %d", next.Fence, first.Fence, c.Protocol())
		}
	})
}

// The first copy dies at each of its writes up to its election, and the next one finds everything.
func TestACopyDiesAtEachWriteOfItsFirstStart(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		for step, survived := int32(2), false; !survived && !t.Failed(); step++ {
			withFleet(t, func(f *fleet) {
				old := f.startOld(outdatedProtocol, "0.8.0")
				old.kill()
				<-time.After(time.Minute)
				had := f.stored()
				if restarted {
					f.Restart(nil)
				}
				link, highest := f.mortal(), old.token.Fence
				link.diesAt, link.applied = step/2, step%2 == 1
				if c, err := f.startOn(link, direct.Options{}); err == nil {
					select {
					case l := <-f.serve(process{Client: c.Client}, client.Scope{ID: "work"}):
						highest, survived = l.Fence, link.writes.Load() < link.diesAt
					case <-time.After(20 * time.Second):
					}
					process{c.Client, link.Link}.crash()
				}
				where := fmt.Sprintf("write %d, applied %v, restarted %v", link.diesAt, link.applied, restarted)
				if step > 200 || highest < old.token.Fence {
					f.Fatalf("%s: the first copy has fence %d", where, highest)
				}
				next := within(f, time.Minute, f.serve(f.near(client.Options{}), client.Scope{ID: "work"}))
				g := f.stored()
				if next.Fence <= highest || g.RulesVersion() != registry.OldestServed || len(g.Scopes()) != len(had.Scopes()) {
					f.Errorf("%s: fence %d follows %d; protocol %d, scopes %v", where, next.Fence, highest, g.RulesVersion(), g.Scopes())
				}
				seq, hash := had.History().Head()
				if all := g.History().Records(); registry.VerifyChain(nil, all) != nil || !bytes.Equal(all[seq-1].Hash, hash) {
					f.Errorf("%s: the history does not continue the old one", where)
				}
			})
		}
	}
}

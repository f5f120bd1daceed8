package health

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// watched is a registry with a running watch, in virtual time.
type watched struct {
	t     *testing.T
	watch *Watch
	ahead time.Duration // the wall clock of the writer, compared with the reader's

	mu       sync.Mutex
	registry *registry.Registry
	status   replica.Status
}

func watching(t *testing.T, test func(*watched)) {
	synctest.Test(t, func(t *testing.T) {
		w := &watched{t: t, watch: &Watch{}, registry: registry.New(0), status: replica.Status{Ready: true, RaftTerm: 1}}
		w.play(fmt.Sprint("bootstrap; activate version=", registry.ProtocolVersion))
		go w.watch.Run(t.Context(), w.view)
		w.play("1s")
		test(w)
	})
}

func (w *watched) view(f func(*registry.Registry, replica.Status)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(w.registry, w.status)
}

func (w *watched) change(f func(*replica.Status)) {
	w.view(func(*registry.Registry, replica.Status) { f(&w.status) })
}

// play applies commands, and lets durations pass. A step that begins with "?" is what the watch must find by then.
func (w *watched) play(script string) {
	w.t.Helper()
	for step := range strings.SplitSeq(script, "; ") {
		if d, err := time.ParseDuration(step); err == nil {
			time.Sleep(d)
			synctest.Wait()
		} else if want, asks := strings.CutPrefix(step, "?"); !asks {
			w.apply(step)
		} else if got := w.found(w.watch, 2); got != strings.TrimSpace(want) {
			w.t.Fatalf("in %q at %v, found %q instead of %q", script, time.Now().Format(time.TimeOnly), got, want)
		}
	}
}

func (w *watched) apply(line string) {
	w.t.Helper()
	verb, _, _ := strings.Cut(line, " ")
	parsed := coretest.Parse(w.t, line)
	c := coretest.Commands[verb](parsed)
	if expiry := c.GetKeeper(); expiry != nil {
		expiry.SilentNs = int64(parsed.Dur("silent", 0))
	}
	if err := w.commit(c); err != nil {
		w.t.Fatalf("%s: %v", line, err)
	}
}

func (w *watched) commit(c *logpb.Command) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	c.RequestId, c.CorrelationId = fmt.Sprint(w.registry.Revision()), "test"
	if err := registry.CompleteCommand(c); err != nil {
		return err
	}
	entry, _ := proto.Marshal(&logpb.Entry{Proposer: 1, WallNs: time.Now().Add(w.ahead).UnixNano(), Commands: []*logpb.Command{c}})
	out, err := w.registry.Apply(w.registry.Revision()+1, 1, entry)
	if err != nil || out.Results[0].Code != "" {
		return errors.Join(err, fmt.Errorf("the results are %v", out.Results))
	}
	for _, r := range out.Records {
		w.watch.Observe(r)
	}
	return nil
}

// found lists the findings as SEVERITY CODE SUBJECT.
func (w *watched) found(watch *Watch, limit int) string {
	var look *Look
	var census *registry.Census
	w.view(func(g *registry.Registry, s replica.Status) {
		look, census = watch.Look(g, s), g.Census(time.Now().UnixNano())
	})
	census.Each(look.Visitor())
	var all []string
	for _, f := range look.Findings("n", limit) {
		if f.Subject == "" && f.Count > 1 {
			f.Subject = fmt.Sprint("+", f.Count)
		}
		all = append(all, strings.TrimSpace(f.Severity+" "+f.Code+" "+f.Subject))
	}
	return strings.Join(all, ", ")
}

func TestSeverityFollowsHarm(t *testing.T) {
	const worker, once = "open w stands=shard reports=1", "declare shard/s/0; open w stands=shard reports=1; opened 1 shard/s/0 1; 20s; close 1; "
	const twice = ", warning leaders-failing a"
	const died = "declare a; open m; stand 1; 2m; expire 1 term=1 number=1; 50s; open m; stand 2; "
	for name, script := range map[string]string{
		"a vacancy":                   "declare a; 60s; ? info scope-not-served a; 1s; ? critical scope-not-served a; open m; stand 1; ?",
		"a cordon":                    "declare a; 2m; cordon-scopes a; ?",
		"the first load of a new set": "declare shard/s/0; " + worker + "; 70s; ? info shards-not-served s; 1s; ? warning shards-not-served s; 1h; ? warning shards-not-served s",
		"a set without an open shard": once + worker + "; 5m; ? warning shards-not-served s; 1s; ? critical shards-not-served s; opened 2 shard/s/0 2; ?",
		"a set with one open shard":   once + worker + "; declare shard/s/1; opened 2 shard/s/1 3; 1h; ? warning shards-not-served s",
		"the load after an outage":    once + "70s; " + worker + "; 10s; ? critical shards-not-served s",
		"the load after a deployment": once + "50s; " + worker + "; 30s; ? warning shards-not-served s",
		"more scopes than the limit": "declare z; 1s; declare a b c global-control; 2m; " +
			"? critical scope-not-served global-control, critical scope-not-served z, critical scope-not-served +3",
		"a successor that dies soon":     died + "6s; ?; expire 2 term=1 number=2; 4s; ? info scope-not-served a" + twice + "; 1s; ? critical scope-not-served a" + twice,
		"a successor that dies later":    died + "61s; expire 2 term=1 number=2; 59s; ? info scope-not-served a" + twice,
		"a successor that stops":         died + "6s; close 2; 59s; ? info scope-not-served a",
		"a death after a deployment":     "declare a; 10s; open m; stand 1; 50s; expire 1 term=1 number=1; 59s; ? info scope-not-served a",
		"leaders that report no failure": "declare a; 31s; open m; stand 1; close 1; 31s; ? critical scope-not-served a",
	} {
		t.Run(name, func(t *testing.T) { watching(t, func(w *watched) { w.play(script) }) })
	}
}

func TestAServiceThatDoesNotStopBecomesCritical(t *testing.T) {
	const service = "declare a; open m process=p; stand 1; 1h; "
	for name, script := range map[string]string{
		"a transfer":           service + "transfer a; 5m; ?; 1s; ? critical handover-slow m/p; resign 1 a 1; ?",
		"a local stop":         service + "withdraw 1 drain=1; 5m1s; ? critical handover-slow m/p",
		"a cancelled transfer": service + "transfer a; 4m; cancel-transfer a; transfer a; 4m; ?",
		"a job":                service + "begin 1 a 1 key; transfer a; 1h; ?",
		"a lock":               "open m; stand 1 scope=a declare=1 lock=1; transfer a; 1h; ?",
	} {
		for _, ahead := range []time.Duration{-time.Hour, 0, time.Hour} {
			t.Run(name, func(t *testing.T) {
				watching(t, func(w *watched) {
					if w.ahead = ahead; ahead != 0 { // a wrong clock may shift the age by one look
						script := strings.NewReplacer("5m; ?; 1s", "4m54s; ?; 12s", "5m1s", "5m6s").Replace(script)
						w.play(script)
					} else {
						w.play(script)
					}
				})
			})
		}
	}
}

func TestShardsThatFailInTurnAreOneOutage(t *testing.T) {
	watching(t, func(w *watched) {
		for n := range 7 {
			if n > 0 {
				w.play(fmt.Sprint("cordon-scopes shard/s/", n-1))
			}
			w.play(fmt.Sprintf("declare shard/s/%d; open w%[1]d stands=shard reports=1; close %d failed=%[2]d", n, n+1))
			if w.play("19s"); strings.Contains(w.found(w.watch, 2), "critical") != (n == 6) {
				t.Fatalf("after %d shards, found %q", n+1, w.found(w.watch, 2))
			}
		}
		w.play("cordon-scopes shard/s/6; ?")
	})
}

func TestAWrongWallClockShiftsAnOutageByAtMostOneLook(t *testing.T) {
	for _, ahead := range []time.Duration{-2 * time.Minute, 0, time.Hour} {
		watching(t, func(w *watched) {
			w.ahead = ahead
			w.play("1h; declare a; 55s; ? info scope-not-served a; 6s; ? critical scope-not-served a")
			want := map[bool]string{true: "info", false: "critical"}[ahead > 0] + " scope-not-served a"
			if got := w.found(&Watch{}, 1); got != want {
				t.Errorf("with a writer %v ahead, a reader without a past finds %q", ahead, got)
			}
		})
	}
}

// The registry takes the second crash for a part of the first outage, which the node has not seen.
func TestAWrongWallClockDoesNotLengthenAnOutageFromBeforeTheStart(t *testing.T) {
	watching(t, func(w *watched) {
		w.ahead = -2 * time.Minute
		w.play("declare a; open x; stand 1; 5s; expire 1 term=1 number=1; 12s; open x; stand 2; 10s")
		w.watch = &Watch{}
		w.play("?; 4s; expire 2 term=1 number=2; 1s; ? info scope-not-served a; 20s; ? info scope-not-served a; 15s; ? critical scope-not-served a")
	})
}

func TestAnOutageAgesWhileTheNodeIsNotReady(t *testing.T) {
	watching(t, func(w *watched) {
		w.change(func(s *replica.Status) { s.Ready = false })
		w.play("declare a; 2m; ?")
		w.change(func(s *replica.Status) { s.Ready = true })
		w.play("? critical scope-not-served a")
	})
}

func TestLeadersThatFailInARow(t *testing.T) {
	const two, third, fourth = "declare a; open x; stand 1; open y; stand 2; 2m; ", "open z; stand 3; ", "open s; stand 4; "
	const warning = "? warning leaders-failing a"
	for name, script := range map[string]string{
		"after nine minutes each": two + "close 1 failed=1; 9m; ?; " + third + "close 2 failed=2; " + warning + "; 10m; " + warning + "; 1s; ?",
		"that die":                two + "expire 1 term=1 number=1; 2m; " + third + "expire 2 term=1 number=2; " + warning + "; cordon-scopes a; resign 3 a 3; ?",
		"after eleven minutes":    two + "close 1 failed=1; 11m; " + third + "close 2 failed=2; ?",
		"with an orderly stop":    two + "close 1 failed=1; 2m; " + third + "close 2; 2m; " + fourth + "close 3 failed=3; ?",
		"with a dead standby":     two + "expire 1 term=1 number=1 silent=2s; " + third + "expire 2 term=1 number=2 silent=2s; ?",
		"that have opened a shard": "declare shard/s/0; open x stands=shard reports=1; opened 1 shard/s/0 1; 5s; expire 1 term=1 number=1; 30s; " +
			"open x stands=shard reports=1; opened 2 shard/s/0 2; 5s; expire 2 term=1 number=2; ? info shards-not-served s, warning leaders-failing s",
		"of a lock": "open x; stand 1 scope=l declare=1 lock=1; expire 1 term=1 number=1; 2s; " +
			"open y; stand 2 scope=l declare=1 lock=1; expire 2 term=1 number=2; ? info scope-not-served l",
		"of a job": "open x; stand 1 scope=j declare=1; begin 1 j 1 k; expire 1 term=1 number=1; 2s; " +
			"open y; stand 2 scope=j declare=1; begin 2 j 2 l; expire 2 term=1 number=2; ? info scope-not-served j",
	} {
		t.Run(name, func(t *testing.T) { watching(t, func(w *watched) { w.play(script) }) })
	}
}

func TestASplitBrainLastsWhileTheRefusalsDo(t *testing.T) {
	watching(t, func(w *watched) {
		w.watch.SplitBrain(registry.SplitBrainSetBack, &core.Record{Scope: "a", MemberId: "m"})
		w.play("9m; ? critical split-brain log-set-back; 1m; ?")
		w.change(func(s *replica.Status) { s.Refusals = []replica.Refusal{{MemberID: "m"}} })
		w.play("1h; ? critical split-brain log-set-back")
		w.change(func(s *replica.Status) { s.Refusals = nil })
		w.play("10m; ?")
	})
}

func TestASplitBrainOutlastsARestart(t *testing.T) {
	watching(t, func(w *watched) {
		report := &logpb.SplitBrain{Scope: "a", MemberId: "m", Fence: 99, Reason: registry.SplitBrainSetBack}
		if err := w.commit(&logpb.Command{Kind: &logpb.Command_ReportSplitBrain{ReportSplitBrain: &logpb.ReportSplitBrain{Reports: []*logpb.SplitBrain{report}}}}); err != nil {
			t.Fatal(err)
		}
		w.play("open m; 9m")
		restarted := &Watch{}
		for _, want := range []string{"critical split-brain log-set-back", ""} {
			if got := w.found(restarted, 2); got != want {
				t.Errorf("found %q, want %q", got, want)
			}
			w.play("1m")
		}
	})
}

func TestOnlyUnrequestedChangesOfTheRegistrarCount(t *testing.T) {
	watching(t, func(w *watched) {
		w.watch.Observe(&core.Record{Kind: uint32(core.EventRegistrarMoved)})
		for range maxRegistrarChanges + 2 {
			w.play("10s; ?")
			w.change(func(s *replica.Status) { s.RaftTerm++ })
		}
		w.play("? warning registrar-unstable; 10m; ?")
	})
}

func TestAMissingBackupWarnsForADay(t *testing.T) {
	watching(t, func(w *watched) {
		w.watch.BackupMissing()
		w.play("23h59m; ? warning backup-missing n; 1m; ?")
	})
}

func TestTheVitalsOfANode(t *testing.T) {
	watching(t, func(w *watched) {
		const oldGap = 7
		for _, c := range []struct {
			Vitals
			script string
		}{
			{Vitals{OpenFiles: 80, MaxFiles: 100, Certificates: Certificates{CA: lasting(365*day, 49*time.Hour)}}, "?"},
			{Vitals{OpenFiles: 81, MaxFiles: 100}, "? warning open-files n"},
			{Vitals{LowOnSpace: true}, "? warning disk-full n"},
			{Vitals{Certificates: Certificates{CA: lasting(365*day, 47*time.Hour)}}, "? critical ca-expires"},
			{Vitals{AuditFullSince: time.Now().Add(-6 * 24 * time.Hour)}, "? warning audit-retention-short n"},
			{Vitals{AuditDropped: 1}, "9m; ? warning disk-full n; 1m; ?"},
			{Vitals{AuditDamaged: 1}, "59m; ? warning audit-damaged n; 1m; ?"},
			{Vitals{AuditMissing: 1}, "? warning audit-gap n"},
			{Vitals{}, "?"},
			{Vitals{AuditMissing: 1}, "24h; ? warning audit-gap n"},
			{Vitals{AuditMissing: 1}, "?"},
		} {
			c.AuditMissing += oldGap
			w.watch.Measured(c.Vitals)
			w.play(c.script)
		}
		w.watch.StoreWorks(false)
		w.play("? critical store-unavailable n")
	})
}

// BenchmarkLook has 50,000 shards, which were declared at 100 different times and have no leader.
func BenchmarkLook(b *testing.B) {
	w := &watched{watch: &Watch{}, registry: registry.New(0), status: replica.Status{Ready: true}}
	err := w.commit(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	for batch := range 100 {
		declare := &logpb.DeclareScopes{}
		for i := range 500 {
			declare.Scopes = append(declare.Scopes, &logpb.ScopeSpec{Id: fmt.Sprintf("shard/s%d/%04d", batch/10, batch%10*500+i)})
		}
		err = errors.Join(err, w.commit(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: declare}}))
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Run("census alone", func(b *testing.B) {
		for b.Loop() {
			w.registry.Census(time.Now().UnixNano()).Each(func(*registry.CensusEntry) {})
		}
	})
	b.Run("findings", func(b *testing.B) {
		for b.Loop() {
			if got := w.found(w.watch, 1000); strings.Count(got, string(ShardsNotServed)) != 10 {
				b.Fatal(got)
			}
		}
	})
}

package virtualcluster_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	backupEvery = 40 * time.Second
	backupTakes = 3 * time.Second
)

// backedUp is a cluster that backs itself up. Its tests begin in the middle of a period that has its backup.
type backedUp struct {
	scenario

	mu       sync.Mutex
	broken   []string // the nodes that cannot reach the place
	blind    bool     // the next attempt does not see the last backup
	hangs    string   // the node whose backups never end
	running  string   // the node that is taking a backup
	attempts []string // their nodes
	stored   []string // likewise
}

func playBackups(t *testing.T, test func(t *testing.T, b *backedUp)) {
	t.Helper()
	virtual.Test(t, func(t *testing.T) {
		b := &backedUp{}
		b.scenario = newScenario(t, testcluster.Options{Backup: b.take, Configure: func(c *config.Config) {
			c.Backup.Directory, c.Backup.Interval = "/backups", backupEvery
			c.HeartbeatInterval, c.MinHeartbeatInterval, c.ElectionTimeout = 300*time.Millisecond, 300*time.Millisecond, time.Second // saves CPU time
		}})
		b.pass(0)
		if _, stored := b.tally(); len(stored) != 1 {
			t.Fatalf("a new cluster took the backups %q, want one", stored)
		}
		test(t, b)
	})
}

func (b *backedUp) take(ctx context.Context, node string) error {
	b.mu.Lock()
	b.running, b.attempts = node, append(b.attempts, node)
	broken, done := slices.Contains(b.broken, node), time.After(backupTakes)
	if b.blind {
		b.blind = false
		backupjob.ReportMissing(ctx)
	}
	if node == b.hangs {
		done = nil
	}
	b.mu.Unlock()
	if !broken {
		select {
		case <-ctx.Done():
		case <-done:
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running = ""; broken {
		return errors.New("the bucket is gone")
	} else if ctx.Err() == nil {
		b.stored = append(b.stored, node)
	}
	return ctx.Err()
}

// pass sleeps until the middle of the period that comes so many periods after the present one.
func (b *backedUp) pass(periods int) {
	time.Sleep(time.Until(backupjob.PeriodStart(backupEvery, time.Now()).Add(time.Duration(periods)*backupEvery + backupEvery/2)))
}

// tally returns what has happened since its last call.
func (b *backedUp) tally() (attempts, stored []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	attempts, stored, b.attempts, b.stored = b.attempts, b.stored, nil, nil
	return attempts, stored
}

func (b *backedUp) wantStored(n int) []string {
	b.t.Helper()
	attempts, stored := b.tally()
	if len(stored) != n {
		b.t.Fatalf("got the attempts %q and the backups %q, want %d backups", attempts, stored, n)
	}
	return stored
}

func (b *backedUp) breakFor(nodes ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.broken = nodes
}

// awaitTaker returns the machine that has begun the next backup.
func (b *backedUp) awaitTaker() *testcluster.Machine {
	var name string
	b.Await("a backup", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		name = b.running
		return name != ""
	})
	return b.Nodes[slices.IndexFunc(b.Nodes, func(m *testcluster.Machine) bool { return m.Name == name })]
}

// setInterval restarts the nodes in order, with another interval. 0 removes the setting.
func (b *backedUp) setInterval(interval time.Duration, nodes ...*testcluster.Machine) {
	for _, n := range nodes {
		b.must(nil, n.Node.Close())
		if n.Config.Backup.Interval = interval; interval == 0 {
			n.Config.Backup = config.Default().Backup
		}
		n.Start()
		b.must(nil, n.Node.WaitReady(b.t.Context()))
	}
}

func (b *backedUp) verdict() *health.Verdict {
	var views []health.View
	for _, n := range b.Nodes {
		status := must(controlpb.NewLeadershipMeshServiceClient(n.Node.Client()).ReadStatus(b.t.Context(), &controlpb.ReadStatusRequest{}))
		views = append(views, health.View{Name: n.Name, Status: status})
	}
	return health.Advisor{}.Judge(views, time.Now())
}

// wantTroubles checks that the words are in the only trouble. Empty words mean no trouble.
func (b *backedUp) wantTroubles(words ...string) {
	b.t.Helper()
	got := slices.DeleteFunc(b.verdict().Troubles, func(t health.Trouble) bool { return t.Code == health.RegistrarUnstable })
	if len(got) != min(len(words), 1) || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(fmt.Sprint(got), w) }) {
		b.t.Errorf("got the troubles %q, want %q", got, words)
	}
}

func (b *backedUp) wantLine(words string) {
	b.t.Helper()
	if got := b.verdict().Backup; got == nil || !strings.Contains(got.Text, words) {
		b.t.Errorf("the status says %+v, want %q", got, words)
	}
}

func (b *backedUp) view() (revision uint64, sessions int) {
	b.Nodes[0].Host().View(func(g *registry.Registry, _ replica.Status) { revision, sessions = g.Revision(), len(g.Sessions()) })
	return revision, sessions
}

func TestAFollowerTakesOneBackupInEachPeriodAndNothingRunsBetweenThem(t *testing.T) {
	playBackups(t, func(t *testing.T, b *backedUp) {
		b.pass(2)
		if stored := b.wantStored(2); slices.Contains(stored, b.Registrar()) {
			t.Errorf("the registrar has taken one of the backups %q", stored)
		}
		before, sessions := b.view()
		time.Sleep(backupEvery / 3)
		if after, _ := b.view(); after != before || sessions != 0 {
			t.Errorf("between backups there are %d sessions and %d entries", sessions, after-before)
		}
		b.wantTroubles()
		b.wantLine("backups: every 40s; the last was taken less than a minute ago by node-")
		b.Restart("node-1", "node-2", "node-3")
		b.pass(1)
		b.wantStored(1)
	})
}

func TestAnotherNodeRepeatsABackupThatWasStopped(t *testing.T) {
	for name, stop := range map[string]func(*backedUp, *testcluster.Machine) (repair func()){
		"the node dies": func(_ *backedUp, m *testcluster.Machine) func() { m.Kill(); return m.Start },
		"the node is cut off": func(b *backedUp, m *testcluster.Machine) func() {
			b.Cut(m.Name)
			return func() { b.Heal(m.Name) }
		},
		"the node shuts down": func(b *backedUp, m *testcluster.Machine) func() { b.must(nil, m.Node.Close()); return m.Start },
		"the node is drained": func(b *backedUp, m *testcluster.Machine) func() {
			b.must(b.Registry().Cordon(b.t.Context(), &controlpb.CordonRequest{RequestId: rand.Text(), MemberId: m.Name, Drain: true}))
			return func() {}
		},
	} {
		t.Run(name, func(t *testing.T) {
			playBackups(t, func(t *testing.T, b *backedUp) {
				taker := b.awaitTaker()
				repair := stop(b, taker)
				for range 100 {
					b.Nodes[(slices.Index(b.Nodes, taker)+1)%3].Host().View(func(g *registry.Registry, _ replica.Status) {
						if failure := backupjob.Read(g).Failure; failure != nil {
							t.Fatalf("it counts as a failure: %v", failure)
						}
					})
					time.Sleep(100 * time.Millisecond)
				}
				if stored := b.wantStored(1); stored[0] == taker.Name {
					t.Errorf("%s has completed the backup", taker.Name)
				}
				repair()
				b.pass(0)
				b.wantStored(0)
				b.wantTroubles()
			})
		})
	}
}

// A restored cluster is in the same state, because a backup holds its own run.
func TestABackupThatAllNodesLostIsRepeatedWithoutATrouble(t *testing.T) {
	playBackups(t, func(_ *testing.T, b *backedUp) {
		b.awaitTaker()
		time.Sleep(time.Second)
		testcluster.PowerOff(b.Nodes)
		time.Sleep(10 * backupEvery)
		for _, n := range b.Nodes {
			n.Start()
		}
		b.awaitTaker()
		b.wantTroubles()
		b.pass(0)
		b.wantStored(1)
	})
}

func TestFailingBackupsAreOneTroubleAndAreRetriedWithPauses(t *testing.T) {
	playBackups(t, func(t *testing.T, b *backedUp) {
		b.breakFor("node-1", "node-2", "node-3")
		b.pass(1)
		for range 12 {
			b.wantTroubles("warning backup-failed", "the bucket is gone")
			time.Sleep(backupEvery / 4)
		}
		// Each node pauses for at least 5, 10 and then 20 s.
		if attempts, _ := b.tally(); len(attempts) < 9 || len(attempts) > 3*9 {
			t.Errorf("got %d attempts in 140 s", len(attempts))
		}
		b.breakFor()
		b.awaitTaker()
		b.wantTroubles("backup-failed")
		time.Sleep(backupTakes + time.Second)
		b.wantStored(1)
		b.wantTroubles()
	})
}

func TestANodeWhoseBackupFailedLetsTheOthersGoFirst(t *testing.T) {
	playBackups(t, func(t *testing.T, b *backedUp) {
		registrar := b.Registrar()
		b.breakFor(slices.DeleteFunc([]string{"node-1", "node-2", "node-3"}, func(name string) bool { return name == registrar })...)
		b.pass(1)
		b.wantStored(1)
		b.wantTroubles()
		b.pass(2)
		if attempts, _ := b.tally(); !slices.Equal(attempts, []string{registrar, registrar}) {
			t.Errorf("got the attempts %q, want two by %s", attempts, registrar)
		}
	})
}

func TestANodeThatCannotSeeTheLastBackupTakesOneAndWarns(t *testing.T) {
	playBackups(t, func(_ *testing.T, b *backedUp) {
		b.mu.Lock()
		b.blind = true
		b.mu.Unlock()
		b.pass(2)
		b.wantTroubles(string(health.BackupMissing), b.wantStored(2)[0]+" could not see the cluster's last backup")
		if !b.verdict().Fails() {
			b.t.Error("the status does not fail")
		}
	})
}

func TestANodeThatMayBeStaleBeginsNoBackup(t *testing.T) {
	playBackups(t, func(t *testing.T, b *backedUp) {
		b.setInterval(0, b.Nodes[1:]...)
		b.Cut("node-1")
		b.pass(2)
		if attempts, _ := b.tally(); len(attempts) > 0 {
			t.Errorf("got the attempts %q", attempts)
		}
		b.Heal("node-1")
		b.awaitTaker()
	})
}

func TestABackupThatHangsIsOverdueAndFailsAfterAnHour(t *testing.T) {
	playBackups(t, func(_ *testing.T, b *backedUp) {
		b.setInterval(0, b.Nodes[1:]...)
		b.mu.Lock()
		b.hangs = "node-1"
		b.mu.Unlock()
		b.awaitTaker()
		time.Sleep(time.Hour - time.Second)
		b.wantTroubles("backup-overdue", "node-1 has been taking one since")
		time.Sleep(2 * time.Second)
		b.wantTroubles("backup-failed", "it did not finish within 1h")
	})
}

// Without their own members, the nodes have no sessions but those of backups.
func TestARunningBackupMakesNoOtherNodeSeemLost(t *testing.T) {
	playBackups(t, func(t *testing.T, b *backedUp) {
		taker := b.awaitTaker()
		status := must(controlpb.NewLeadershipMeshServiceClient(taker.Node.Client()).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{}))
		if v := (health.Advisor{}).Judge([]health.View{{Name: taker.Name, Status: status}}, time.Now()); len(v.Troubles) > 0 {
			t.Errorf("%s reports %q", taker.Name, v.Troubles)
		}
	})
}

func TestCordonsMakeBackupsOverdueAndTheTroubleSaysSo(t *testing.T) {
	playBackups(t, func(t *testing.T, b *backedUp) {
		for _, n := range b.Nodes {
			b.must(b.Registry().Cordon(t.Context(), &controlpb.CordonRequest{RequestId: rand.Text(), MemberId: n.Name}))
		}
		b.pass(3)
		b.wantStored(0)
		b.wantTroubles("warning backup-overdue", "cordoned", "explain --scope "+backupjob.Scope)
		b.must(b.Registry().Uncordon(t.Context(), &controlpb.UncordonRequest{RequestId: rand.Text(), MemberId: "node-2"}))
		time.Sleep(backupEvery / 4)
		b.wantStored(1)
		b.wantTroubles()
	})
}

func TestNodesWithDifferentIntervalsFollowTheShortest(t *testing.T) {
	playBackups(t, func(_ *testing.T, b *backedUp) {
		b.setInterval(0, b.Nodes[0])
		b.setInterval(4*backupEvery, b.Nodes[1])
		b.pass(2)
		b.wantStored(2)
		b.wantLine("backups: not configured on node-1, every 2m40s on node-2 and every 40s on node-3;")
		b.setInterval(4*backupEvery, b.Nodes[2])
		b.pass(4)
		b.wantStored(1)
		b.wantTroubles()
	})
}

func TestBackupsOutlastMoreIntervalsThanAJobHasSchedules(t *testing.T) {
	playBackups(t, func(t *testing.T, b *backedUp) {
		b.setInterval(0, b.Nodes[1:]...)
		for i := range core.MaxSchedules + 1 {
			b.setInterval(time.Duration(2+i)*time.Second, b.Nodes[0])
			b.tally()
			b.awaitTaker()
		}
		if job := must(controlpb.NewLeadershipJobServiceClient(b.Operator).ListJobs(t.Context(), &controlpb.ListJobsRequest{})).Jobs[0]; len(job.Problems) > 0 {
			t.Errorf("the earlier intervals left the problems %v", job.Problems)
		}
	})
}

func TestRemovingTheSettingLeavesNoTrouble(t *testing.T) {
	playBackups(t, func(_ *testing.T, b *backedUp) {
		b.awaitTaker()
		testcluster.PowerOff(b.Nodes)
		for _, n := range b.Nodes {
			n.Config.Backup = config.Default().Backup
			n.Start()
		}
		b.pass(3)
		b.wantTroubles()
		b.wantLine("backups: not configured; the last was taken 2 minutes ago")
	})
}

func TestUsersNeitherFakeNorBlockABackup(t *testing.T) {
	playBackups(t, func(t *testing.T, b *backedUp) {
		user := b.join(client.Options{MemberID: "alice"}, b.stopsIn(0), client.Scope{Kind: core.KindCustom})
		_, err := user.Once(t.Context(), client.Scope{ID: backupjob.Scope}, "now", func(context.Context, client.Token) error { return nil })
		if err == nil || !strings.Contains(err.Error(), "is reserved for the backups") {
			t.Errorf("a user's job in the scope of backups got %v", err)
		}
		next := client.PeriodKey(time.Now().Add(backupEvery), backupEvery)
		b.must(controlpb.NewLeadershipJobKeyServiceClient(b.Operator).CompleteKey(t.Context(), &controlpb.CompleteKeyRequest{RequestId: rand.Text(), Scope: backupjob.Scope, Key: next}))
		b.pass(2)
		b.wantStored(2)
	})
}

func TestAUsersJobInTheScopeOfBackupsWorksWithoutTheSetting(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		b, user := &backedUp{scenario: s}, s.Member(client.Options{MemberID: "alice"})
		for _, result := range []error{errors.New("no space left"), nil} {
			if _, err := user.OncePer(t.Context(), client.Scope{ID: backupjob.Scope}, time.Hour, func(context.Context, client.Token) error { return result }); !errors.Is(err, result) {
				t.Fatal(err)
			}
			if time.Sleep(time.Second); result != nil {
				b.wantTroubles("job-failed")
			}
		}
		if v := b.verdict(); v.Fails() || *v.Backup != (health.Backup{Text: "backups: not configured"}) {
			t.Errorf("got the troubles %q and the backups %+v", v.Troubles, v.Backup)
		}
	})
}

func TestBackupsGoOnAfterAllClocksWereAhead(t *testing.T) {
	playBackups(t, func(_ *testing.T, b *backedUp) {
		for _, step := range []time.Duration{1000 * backupEvery, -1000 * backupEvery} {
			for _, n := range b.Nodes {
				n.Wall.Step(step)
			}
			b.pass(2)
			b.wantStored(2)
		}
		b.wantTroubles()
	})
}

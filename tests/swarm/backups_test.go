package swarm

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	ruleBackupHeard rule = "each period gets a backup, or a trouble says why not"
	ruleBackupTaken rule = "faults of nodes cost no period its backup"
	ruleBackupOnce  rule = "a period without a fault gets one backup and no trouble"
	ruleBackupAlone rule = "backups have at most one trouble, and never that of a job or scope"

	ruleNeverEmpty rule = "nodes without data start no cluster beside its backups, and status says what to do"
	rulePlaceFree  rule = "a restart does not depend on the place of the backups"
)

const withBackups feature = "backups" // the nodes back the cluster up

const (
	backupInterval = time.Minute
	backupTime     = 4 * time.Second
	// stormyPeriods are followed by one period to recover, and one without a fault.
	stormyPeriods = 3
)

func drawBackups(*rand.Rand) mix {
	return mix{ttl: 8 * time.Second, features: []feature{withBackups, withServices}}
}

// A backupLog is the place of the backups, and what an operator saw of them. The history's mu guards it.
type backupLog struct {
	*history
	broken     []string // the nodes that cannot reach the place
	taker      string   // the node that began the latest backup
	stored     []span
	obstructed []span // the place failed for all nodes, or a cordon was in the way
	verdicts   []*health.Verdict
	lost       bool   // all data directories are
	unmounted  string // the node that sees an empty place after that
}

func configureBackups(c *config.Config) {
	c.Backup.Directory, c.Backup.Interval = "/backups", backupInterval
}

func (g *backupLog) take(ctx context.Context, node string) (err error) {
	var began time.Duration
	g.with(func() { began, g.taker = g.now(), node; g.note("%s begins a backup", node) })
	pause(ctx, backupTime)
	g.with(func() {
		if err = ctx.Err(); err == nil && slices.Contains(g.broken, node) {
			err = errors.New("the bucket is gone")
		}
		if g.note("the backup of %s ends: %v", node, err); err == nil {
			g.stored = append(g.stored, span{began, g.now()})
		}
	})
	return err
}

// check is what a node asks before it bootstraps a cluster.
func (g *backupLog) check(node string) (err error) {
	g.with(func() {
		switch {
		case len(g.stored) > 0 && !g.lost:
			g.breach(rulePlaceFree, "backup", "%s has its data, and lists the place", node)
		case slices.Contains(g.broken, node):
			err = errors.New("the bucket is gone")
		case len(g.stored) > 0 && node != g.unmounted:
			err = errors.New("the bucket holds backups")
		}
	})
	return err
}

// breakPlace makes the backups of some nodes fail for a time.
func (g *backupLog) breakPlace(d time.Duration, nodes ...string) {
	g.with(func() { g.broken = nodes })
	time.Sleep(d)
	g.with(func() { g.broken = nil })
}

// backupOptions have slow heartbeats, which would otherwise take most of the CPU time.
func (w *world) backupOptions() testcluster.Options {
	w.backups = &backupLog{history: w.history}
	return testcluster.Options{Backup: w.backups.take, BootstrapCheck: w.backups.check, Configure: func(c *config.Config) {
		configureBackups(c)
		c.HeartbeatInterval, c.MinHeartbeatInterval, c.ElectionTimeout = 300*time.Millisecond, 300*time.Millisecond, time.Second
		c.EvaluationInterval = 300 * time.Millisecond
	}}
}

// periodOf returns a period of the backups. The world begins within the period 0.
func (g *backupLog) periodOf(n int) span {
	from := backupjob.PeriodStart(backupInterval, g.began).Sub(g.began) + time.Duration(n)*backupInterval
	return span{from, from + backupInterval - 1}
}

func (w *world) playBackups(r *rand.Rand) {
	g, b := w.backups, w.registry.(*clusterBackend)
	w.startServices(fork(r))
	ctx, stop := context.WithCancel(w.ctx)
	var watching sync.WaitGroup
	watching.Go(func() { g.watch(ctx, b) })
	for n := 1; n <= stormyPeriods; n++ {
		time.Sleep(g.periodOf(n).from - time.Second - w.now())
		other := fork(r)
		w.disturbing.Go(func() { w.obstructBackups(other, b) })
		time.Sleep(time.Second + upTo(r, backupTime))
		w.disturbTaker(r, b)
		w.disturbing.Wait()
	}
	time.Sleep(g.periodOf(stormyPeriods+2).to - w.now())
	stop()
	watching.Wait()
	w.finish()
	w.with(func() {
		for n := 1; n <= stormyPeriods+2; n++ {
			g.judgePeriod(g.periodOf(n))
		}
	})
	w.loseAllData(r, b)
}

// loseAllData starts the nodes with empty disks. One may see an empty place, the place may fail, and nodes restart.
func (w *world) loseAllData(r *rand.Rand, b *clusterBackend) {
	g := w.backups
	testcluster.PowerOff(b.Nodes)
	g.with(func() {
		g.lost, g.unmounted, g.verdicts = true, oneOf(r, "", "node-1", "node-2", "node-3"), nil
		g.note("! all data is lost; %q sees an empty place", g.unmounted)
	})
	ctx, stop := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { g.watch(ctx, b) })
	outage := upTo(r, 20*time.Second)
	running.Go(func() { g.breakPlace(outage, "node-1", "node-2", "node-3") })
	for _, i := range r.Perm(len(b.Nodes)) {
		time.Sleep(upTo(r, 3*time.Second))
		b.Nodes[i].Disk.Erase()
		b.Nodes[i].Start()
	}
	time.Sleep(upTo(r, 10*time.Second))
	b.Restart(oneOf(r, b.Nodes...).Name)
	time.Sleep(30 * time.Second)
	stop()
	running.Wait()
	g.with(g.judgeLoss)
}

// disturbTaker causes a fault of the cluster while a backup is being taken, often of the node that takes it.
func (w *world) disturbTaker(r *rand.Rand, b *clusterBackend) {
	var taker *testcluster.Machine
	w.with(func() {
		taker = b.Nodes[max(0, slices.IndexFunc(b.Nodes, func(n *testcluster.Machine) bool { return n.Name == w.backups.taker }))]
	})
	switch r.IntN(4) {
	case 0:
		defer w.disturbs(trouble{}, "%s is killed", taker.Name)()
		taker.Kill()
	case 1:
		defer w.disturbs(trouble{}, "%s shuts down", taker.Name)()
		if err := taker.Node.Close(); err != nil {
			w.t.Error(err)
		}
	default:
		b.disturb(r, oneOf(r, withRestarts, withQuickRestarts, withOutages))
		return
	}
	time.Sleep(upTo(r, 15*time.Second))
	taker.Start()
}

// obstructBackups may make the place fail, or cordon the backups, for up to a period.
func (w *world) obstructBackups(r *rand.Rand, b *clusterBackend) {
	g, lasts := w.backups, oneOf(r, backupInterval-time.Second, upTo(r, backupInterval-time.Second))
	obstruct := func(what string) {
		g.with(func() {
			g.obstructed = append(g.obstructed, span{g.now(), g.now() + lasts})
			g.note("! %s for %v", what, lasts)
		})
	}
	switch r.IntN(5) {
	case 0:
		obstruct("the place of the backups fails")
		g.breakPlace(lasts, "node-1", "node-2", "node-3")
	case 1:
		obstruct("backups are cordoned")
		w.cordonBackups(b, lasts)
	case 2:
		node := oneOf(r, b.Nodes...).Name
		defer w.disturbs(trouble{of: &proc{}}, "%s cannot reach the place of the backups", node)()
		g.breakPlace(lasts, node)
	}
}

// cordonBackups cordons every node for a time.
func (w *world) cordonBackups(b *clusterBackend, d time.Duration) {
	end := time.After(d)
	for _, n := range b.Nodes {
		w.command("cordon "+n.Name, func(ctx context.Context, id string) error {
			_, err := b.Registry().Cordon(ctx, &controlpb.CordonRequest{RequestId: id, MemberId: n.Name})
			return err
		})
		defer w.command("uncordon "+n.Name, func(ctx context.Context, id string) error {
			_, err := b.Registry().Uncordon(ctx, &controlpb.UncordonRequest{RequestId: id, MemberId: n.Name})
			return err
		})
	}
	<-end
}

// watch asks every node for its status, as "omnirelay status" does, until ctx ends.
func (g *backupLog) watch(ctx context.Context, b *clusterBackend) {
	nodes := map[string]controlpb.LeadershipMeshServiceClient{}
	for _, n := range b.Nodes {
		conn := must(grpc.NewClient("passthrough:///"+n.Address(), b.DialOption(operatorID),
			grpc.WithTransportCredentials(credentials.NewTLS(b.ClientTLS(b.certificate(operatorID))))))
		defer conn.Close()
		nodes[n.Name] = controlpb.NewLeadershipMeshServiceClient(conn)
	}
	for ; ctx.Err() == nil; pause(ctx, 3*time.Second) {
		asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		views := []health.View{{Name: "node-1"}, {Name: "node-2"}, {Name: "node-3"}}
		views = health.Survey(views, func(*controlpb.Node) string { return "" }, func(v *health.View) {
			v.Status, _ = nodes[v.Name].ReadStatus(asking, &controlpb.ReadStatusRequest{}) // nil means that it does not answer
		})
		cancel()
		g.with(func() { g.see(health.Advisor{}.Judge(views, time.Now())) })
	}
}

// The remaining methods need mu.

func ofBackups(t health.Trouble) bool {
	return t.Code == health.BackupFailed || t.Code == health.BackupOverdue
}

func (g *backupLog) see(v *health.Verdict) {
	g.verdicts = append(g.verdicts, v)
	mistaken := func(t health.Trouble) bool { return slices.Contains(t.Subjects, backupjob.Scope) }
	found := slices.DeleteFunc(slices.Clone(v.Troubles), func(t health.Trouble) bool { return !ofBackups(t) && !mistaken(t) })
	if len(found) > 1 || slices.ContainsFunc(found, mistaken) {
		g.breach(ruleBackupAlone, "backup", "status reports %v", found)
	}
}

func (g *backupLog) judgePeriod(period span) {
	stored := 0
	for _, s := range g.stored {
		if period.meets(span{s.from, s.from}) {
			stored++
		}
	}
	var reported bool
	for _, v := range g.verdicts {
		at := v.At.Sub(g.began)
		reported = reported || period.meets(span{at, at}) && slices.ContainsFunc(v.Troubles, ofBackups)
	}
	// After failures, the nodes pause for up to a period.
	obstructed := slices.ContainsFunc(g.obstructed, func(s span) bool { return period.meets(span{s.from, s.to + backupInterval}) })
	switch {
	case stored == 0 && !reported && obstructed:
		g.breach(ruleBackupHeard, "backup", "the period %v has neither", period)
	case stored == 0 && !obstructed:
		g.breach(ruleBackupTaken, "backup", "the period %v has none", period)
	case !obstructed && g.calm(period) && (stored > 1 || reported):
		g.breach(ruleBackupOnce, "backup", "the period %v has %d backups; a trouble was reported: %t", period, stored, reported)
	}
}

// judgeLoss judges the verdicts since all data was lost.
func (g *backupLog) judgeLoss() {
	advises := func(t health.Trouble) bool {
		return t.Severity == health.Critical && strings.Contains(t.Todo, "leaderd restore")
	}
	if slices.ContainsFunc(g.verdicts, func(v *health.Verdict) bool { return v.Known }) {
		g.breach(ruleNeverEmpty, "backup", "an empty cluster serves")
	} else if last := g.verdicts[len(g.verdicts)-1]; !slices.ContainsFunc(last.Troubles, advises) {
		g.breach(ruleNeverEmpty, "backup", "status reports only %v", last.Troubles)
	}
}

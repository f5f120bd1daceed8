package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// meshRun is one cluster with all its clients.
type meshRun struct {
	b               *bench
	system, trigger string
	workers, shards int
	cluster         *oursCluster
	service         transport.Files // the certificate that the workers share
	ledger          *meshLedger
	calls           *meshCalls

	children             []*meshChild
	zones                []*meshChild // those that are alive
	leaders, coordinator *meshChild   // the fleet row has no coordinator
	before               meshTotals   // at the trigger
}

// startMesh starts the nodes, the guard and the unrelated leaders. The zones and the coordinator wait for their first order.
func (b *bench) startMesh(s *system, trigger string) *meshRun {
	workers, shards := b.meshSize()
	m := b.startMeshBase(s, trigger, workers, shards)
	m.coordinator = m.startChild("coordinator", m.sdk(), meshSpec{Role: roleCoordinator, TLS: m.member("coordinator")})
	m.startZones(roleZone)
	b.cleanup = append(b.cleanup, m.calls.stop)
	return m
}

// startMeshBase starts everything but the sharded service.
func (b *bench) startMeshBase(s *system, trigger string, workers, shards int) *meshRun {
	m := &meshRun{b: b, system: s.name, trigger: trigger, workers: workers, shards: shards, calls: newMeshCalls()}
	m.cluster = b.startMeshNodes(s, onlyGrants)
	b.cleanup = append(b.cleanup, m.keepLogs)
	m.startGuard()
	m.service = m.member(meshService)
	m.leaders = m.startChild("leaders", value(os.Executable()), meshSpec{Role: roleLeaders, TLS: m.member("unrelated")})
	await("the unrelated leaders", func() bool { return m.leaders.poll() && m.leaders.status.Leading == unrelatedLeaders })
	return m
}

func (m *meshRun) startZones(role string) {
	for zone := range meshZones {
		spec := meshSpec{Role: role, TLS: m.service, Workers: (m.workers + meshZones - 1 - zone) / meshZones}
		m.zones = append(m.zones, m.startChild(fmt.Sprint("zone-", zone), m.sdk(), spec))
	}
}

// sdk returns the program that runs the clients of the sharded service.
func (m *meshRun) sdk() string { return cmp.Or(m.b.mesh.program, value(os.Executable())) }

func (m *meshRun) dir() string { return filepath.Dir(m.cluster.Path()) }

// member issues a member's certificate.
func (m *meshRun) member(name string) transport.Files {
	must(m.cluster.Admit(name, transport.Identity{Kind: transport.KindMember, Name: name}))
	return m.cluster.files(name)
}

func (m *meshRun) startGuard() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	m.ledger = startMeshLedger(value(fence.New(ctx, fence.Options{Registry: m.cluster.registry(0)})).Do)
	m.b.cleanup = append(m.b.cleanup, m.ledger.server.Close)
}

// warmUp starts the service in stages, so that a build that fails a cold start can still face the other triggers.
func (m *meshRun) warmUp() {
	m.joinInTurn()
	m.coordinator.order(orderOwn)
	m.settle("without routing", 0)
	m.orderZones(orderRoute)
	m.awaitWorkers("the next routing table", func(s meshStatus) int { return s.Routing })
	m.calls.start(m.entries())
	m.settle("with routing", 2*time.Second)
}

// joinInTurn starts the workers one at a time in each zone. They are cordoned meanwhile, so that the first do not get all shards.
func (m *meshRun) joinInTurn() {
	m.administer("the cordon of the workers", func(ctx context.Context) (any, error) {
		return m.cluster.registry(0).Cordon(ctx, &controlpb.CordonRequest{MemberId: meshService})
	})
	m.orderZones(orderQueue)
	m.orderZones(orderOwn)
	m.awaitWorkers("the next worker's session", func(s meshStatus) int { return s.Sessions })
	m.administer("the end of the cordon", func(ctx context.Context) (any, error) {
		return m.cluster.registry(0).Uncordon(ctx, &controlpb.UncordonRequest{MemberId: meshService})
	})
}

// administer repeats a call until it succeeds, because busy nodes can be without a registrar for a moment.
func (m *meshRun) administer(what string, call func(context.Context) (any, error)) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, err := call(ctx); err != nil; _, err = call(ctx) {
		if time.Sleep(sampleEvery); ctx.Err() != nil {
			must(fmt.Errorf("%s: %w", what, err))
		}
	}
}

// awaitWorkers waits until a counter of the zones reaches the number of workers. It fails if the counter stops growing.
func (m *meshRun) awaitWorkers(what string, counter func(meshStatus) int) {
	for sample, reached := m.sampler(), 0; reached < m.workers; reached = increase(counter, m.zones...) {
		await(what, func() bool {
			time.Sleep(sampleEvery)
			sample()
			return increase(counter, m.zones...) > reached
		})
	}
}

// settle fails unless the mesh becomes healthy, and stays so for the time hold.
func (m *meshRun) settle(stage string, hold time.Duration) {
	r := newRecovery(time.Now(), m.shards, hold)
	if r.follow(m.sampler(), 2*m.b.mesh.patience); !r.recovered() {
		must(fmt.Errorf("the start %s failed before the trigger: %v", stage, r))
	}
}

func (m *meshRun) orderZones(order string) {
	each(len(m.zones), len(m.zones), func(i int) { m.zones[i].order(order) })
}

// entries returns the addresses of the workers that are alive.
func (m *meshRun) entries() (addresses []string) {
	for _, zone := range m.zones {
		addresses = append(addresses, zone.status.Addresses...)
	}
	return addresses
}

// keepLogs copies the logs to the directory of -mesh-logs.
func (m *meshRun) keepLogs() {
	if m.b.mesh.logs == "" {
		return
	}
	dir := filepath.Join(m.b.mesh.logs, m.system, strings.ReplaceAll(m.trigger, " ", "-"))
	logs, _ := filepath.Glob(filepath.Join(m.dir(), "*.log")) // the pattern is valid
	if err := firstError(os.MkdirAll(dir, 0o755), run(append([]string{"cp", "-t", dir}, logs...))); err != nil {
		m.b.report.remark("mesh", "cannot keep the logs: "+err.Error())
	}
}

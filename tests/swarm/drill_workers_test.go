//go:build setup

package swarm

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

// TestDrillsOfLongTTLsAndSharedAddresses plays events that must raise no alert: a failover that waits out a long TTL, and workers
// that share an address. Only the latter is a trouble, which a restart at the same address is not.
func TestDrillsOfLongTTLsAndSharedAddresses(t *testing.T) {
	restart := incident{name: "a worker restarts at its address", hits: aSet, raises: setAlerts, do: func(b blow) {
		b.killAll()
		b.start(b.r)
		time.Sleep(b.lasts)
	}}
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		p := drawDrill(r, restart)
		p.mix = p.drop(withLongTail).drop(inDirectMode).drop(withSlowLoads)
		if p.ttl, p.scrapeEvery = time.Duration(oneOf(r, 10, 15, 30))*time.Second, 5*time.Second; seed%2 == 1 {
			p.features = append(p.features, inDirectMode)
		}
		d := newDrill(t, p, r)
		defer d.with(d.report)
		orders, carts, billing := d.apps[0], d.apps[1], d.apps[3]
		carts.version.address = "carts:80"
		var shared span
		var failedOver time.Duration
		d.play(r, func() {
			billing.hire(r, 1)
			time.Sleep(time.Minute)
			d.beginCause(&cause{what: "a leader with a standby dies", hits: aService, subject: billing.subject})()
			billing.procs[0].kill()
			billing.procs = billing.procs[1:]
			time.Sleep(2 * time.Minute)
			failedOver = d.now()

			b := d.drawBlow(r, restart)
			b.app, b.lasts = carts, time.Minute
			b.strike()

			d.operation("the workers share an address", func() {
				shared.from = d.now()
				orders.install(r, version{loads: time.Second, address: "orders:80"})
				time.Sleep(heardWithin)
				shared.to = d.now()
				orders.install(r, version{loads: time.Second})
			})
		})
		d.with(func() {
			d.judge()
			for _, s := range d.sights {
				find := func(code health.Code) int {
					return slices.IndexFunc(s.verdict.Troubles, func(t health.Trouble) bool { return t.Code == code })
				}
				i := find(health.AddressShared)
				named := i >= 0 && s.verdict.Troubles[i].Advisory && strings.Contains(s.verdict.Troubles[i].What, "3 workers share an address (orders:80)")
				switch {
				case s.at < failedOver && find(health.FailoverSlow) >= 0:
					d.fault(ruleQuiet, s, billing.member, "its failover counts as slow")
				case s.during(shared.from+time.Minute, shared.to) && !named:
					d.fault(ruleHeard, s, orders.member, "status does not name its address: %v", s.verdict.Troubles)
				case i >= 0 && !s.during(shared.from, shared.to+time.Minute):
					d.fault(ruleQuiet, s, "status", "%v", s.verdict.Troubles[i])
				}
			}
		})
	})
}

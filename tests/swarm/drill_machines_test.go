//go:build setup

package swarm

import (
	"context"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// This file has the incidents of wrong clocks and full disks.

// stepWriters moves the wall clocks that date the registry's entries away from the readers' clocks: the registrar's, or in
// direct mode those of the applications. Jobs keep their wall clocks, so they may alert until the clocks are right again.
func (d *drill) stepWriters(by time.Duration) (repair func()) {
	var clocks []*wallclock.Stepped
	if d.cluster == nil {
		d.with(func() {
			for _, p := range d.procs {
				if p.member != "cron" {
					clocks = append(clocks, p.clock.Stepped)
				}
			}
		})
	} else {
		for _, n := range d.cluster.Nodes {
			n.Host().View(func(_ *registry.Registry, s replica.Status) {
				if s.IsRegistrar {
					clocks = append(clocks, &n.Wall)
				}
			})
		}
	}
	c := &cause{what: "the writers' clocks move by " + by.String(), hits: aClock, subject: cronJob, raises: strings.Fields(jobAlerts + "job-blocked")}
	end := d.beginCause(c)
	for _, clock := range clocks {
		clock.Step(by)
	}
	return func() {
		for _, clock := range clocks {
			clock.Step(-by)
		}
		d.with(func() { c.repaired = d.now() })
		d.running.Go(func() { d.awaitSuccess(); end() })
	}
}

// restartUnderSlowClocks makes a short outage look minutes old.
func (b blow) restartUnderSlowClocks() {
	defer b.d.stepWriters(-oneOf(b.r, 2*time.Minute, time.Hour))()
	b.killAll()
	time.Sleep(b.d.ttl + 12*time.Second)
	b.start(b.r)
	time.Sleep(b.lasts)
}

// dieUnderFastClocks dates an outage in the future.
func (b blow) dieUnderFastClocks() {
	defer b.d.stepWriters(time.Hour)()
	b.die()
}

// blockJob records a period of the next hour. It blocks the job until an operator forgets the schedule.
func (b blow) blockJob() {
	step := func(by time.Duration) {
		for _, n := range b.d.cluster.Nodes {
			n.Wall.Step(by)
		}
		b.d.cron.clock.Step(by)
	}
	step(time.Hour)
	b.d.awaitSuccess()
	b.d.awaitSuccess() // the first run may have begun before the step
	step(-time.Hour)
	b.expect("job-blocked", heardWithin+b.d.plan.scrapeEvery)
	time.Sleep(b.lasts)
	b.d.ask(b.r, "forget", func(ctx context.Context, c *client.Client, id string) error {
		_, err := controlpb.NewLeadershipJobKeyServiceClient(c).ForgetKey(ctx, &controlpb.ForgetKeyRequest{RequestId: id, Scope: cronJob.name, Schedule: "1m"})
		return err
	})
}

func (b blow) fillDisk() {
	n := oneOf(b.r, b.d.cluster.Nodes...)
	n.Disk.Full.Store(true)
	defer n.Disk.Full.Store(false)
	b.expect("disk-full", heardWithin+b.d.plan.scrapeEvery)
	time.Sleep(b.lasts + b.d.plan.scrapeEvery)
}

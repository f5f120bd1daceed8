package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/member/jobcall"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/internal/server/inprocess"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// backupTimeLimit ends an attempt that hangs, so that another node can try.
const backupTimeLimit = time.Hour

// attempt runs the job once with the SDK, on a session that ends with the call. It returns when this node or another has taken the
// backup, or when this node has failed.
func (t *backupTimer) attempt(ctx context.Context) (ran bool, err error) {
	n := t.node
	if err := n.catchUp(ctx); err != nil {
		return false, err
	}
	job := client.Job{
		Scope:  client.Scope{ID: backupjob.Scope, Kind: backupjob.Kind, Priority: core.MaxPriority},
		Period: client.Period{Duration: t.interval, Location: time.UTC}, MaxRunTime: backupTimeLimit, FailAtLimit: true,
	}
	var due bool
	var obsolete *controlpb.ForgetKeyRequest
	n.host.View(func(g *registry.Registry, _ replica.Status) {
		now := t.now()
		_, due = backupjob.Read(g).DueSince(t.interval, now)
		obsolete = obsoleteKeys(g.JobHistory(backupjob.Scope), job.Period, now)
	})
	if !due {
		return false, nil
	}
	server := inprocess.New(n.front.api.Server, inprocess.Caller("node/"+n.config.NodeID, n.config.NodeID))
	n.backingUp.Go(server.Serve)
	defer server.Stop()
	c, err := client.NewWithDial(n.backupMember(server))
	if err != nil {
		return false, err
	}
	defer func() { _ = c.Close() }() // a session that cannot be closed expires
	if obsolete != nil {
		n.forgetKeys(ctx, c, obsolete)
	}
	return c.RunJob(ctx, job, n.takeBackup)
}

// backupMember runs under the node's id and labels, so that no credential can act as it, and a cordon or drain of the node or its
// zone applies to it. Its TTL is no longer than leaseDuration, because elections after a restore wait for the longest TTL in the
// backup. It has no witness, because a child process does the work.
func (n *Node) backupMember(server *inprocess.Server) client.Options {
	c := n.config
	return client.Options{
		Endpoints: []string{inprocess.Endpoint}, OnlyEndpoints: true, Cluster: c.ClusterID,
		Dial:     func(endpoint string) (client.Conn, error) { return server.Dial(endpoint) },
		MemberID: c.NodeID, Process: backupjob.Process, Labels: c.Labels, TTL: c.LeaseDuration, ClockDrift: c.ClockDrift,
		Witness: client.NoWitness, UnsignedTokens: true, Clock: n.env.Machine.Clock(), Logger: n.logger.With("process", backupjob.Process),
		OnWaiting: func(w client.Waiting) { n.metrics.Health().BackupWaits(w.Detail) },
	}
}

// obsoleteKeys returns what the job must forget before a backup that is due can run, or nil. Either a wrong clock or "omnirelay jobs
// done" has closed the period without a backup, or earlier intervals have used up the job's schedules.
func obsoleteKeys(h registry.JobHistory, p client.Period, now time.Time) *controlpb.ForgetKeyRequest {
	own, key := p.String(), client.PeriodKey(now, p.Duration)
	switch h.Verdict(&logpb.BeginRun{Key: key, Period: &logpb.Period{Schedule: own, StartS: p.Start(now).Unix()}}) {
	case core.KeyCompleted:
		return &controlpb.ForgetKeyRequest{Schedule: own, Key: key}
	case core.KeySuperseded:
		return &controlpb.ForgetKeyRequest{Schedule: own}
	}
	var others []string
	for _, k := range h.Keys(core.MaxJobKeys) {
		if s := k.GetPeriod().GetSchedule(); s != "" && s != own && !slices.Contains(others, s) {
			others = append(others, s)
		}
	}
	if len(others) < core.MaxSchedules {
		return nil
	}
	return &controlpb.ForgetKeyRequest{Schedule: others[0]}
}

// forgetKeys only logs an error, because another node may have been quicker, and the run fails by itself otherwise.
func (n *Node) forgetKeys(ctx context.Context, c *client.Client, r *controlpb.ForgetKeyRequest) {
	ctx, cancel := context.WithTimeout(ctx, n.config.MaxElectionWindow)
	defer cancel()
	r.Scope, r.Why = backupjob.Scope, "it prevents a backup that is due"
	if _, err := controlpb.NewLeadershipJobKeyServiceClient(c).ForgetKey(ctx, r); err != nil {
		n.logger.Info("the backup job has not forgotten its obsolete keys", "schedule", r.Schedule, "error", err)
	}
}

// takeBackup is the job's function. A backup that a shutdown, a drain or a lost lease has stopped is given back, and is no failure.
func (n *Node) takeBackup(ctx context.Context, _ client.Token) error {
	if err := n.catchUp(ctx); err != nil {
		return jobcall.Unstarted{Why: err}
	}
	began := time.Now()
	n.logger.Info("taking a backup")
	ctx = backupjob.OnMissing(ctx, func() {
		n.logger.Warn("this node cannot see the cluster's last backup; check that the place is mounted, and shared by all nodes", "place", n.config.Backup.Place())
		n.metrics.Health().BackupMissing()
	})
	switch err, cause := n.env.Backup(ctx), context.Cause(ctx); {
	case err == nil:
		client.MarkFinished(ctx)
		n.logger.Info("backup completed", "took", time.Since(began))
		return nil
	case cause == nil:
		return err
	case errors.Is(cause, client.ErrRunTooLong):
		return fmt.Errorf("it did not finish within %v: %w", backupTimeLimit, err)
	default:
		return jobcall.Unstarted{Why: fmt.Errorf("the backup was stopped: %w", cause)}
	}
}

// catchUp waits until the node has every change that the cluster has acknowledged.
func (n *Node) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.config.MaxElectionWindow)
	defer cancel()
	if err := n.host.ReadBarrier(ctx); err != nil {
		return fmt.Errorf("its copy of the registry may be stale: %w", err)
	}
	return nil
}

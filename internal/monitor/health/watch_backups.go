package health

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// catchUpTime is how long a backup that is late from the start may take, as in a new or restored cluster.
const catchUpTime = 5 * time.Minute

// backups follows the job with which the cluster backs itself up. Only a node that has the setting finds its troubles, so they end
// when the setting is removed.
type backups struct {
	interval time.Duration // 0 if the node takes no backups
	obstacle string        // why the node's own latest attempt has no result
	state    backupjob.State
	dueSince time.Time // by the calendar
	seenDue  time.Time // when the watch first saw that; zero if no backup is due
	missing  time.Time // when the node last found that the place lacks the last backup
}

// ExpectBackups makes the watch report a period of this length that gets no backup.
func (w *Watch) ExpectBackups(interval time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backups.interval = interval
}

// BackupWaits notes what keeps this node from completing a backup. An empty text clears the note.
func (w *Watch) BackupWaits(obstacle string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backups.obstacle = obstacle
}

// BackupMissing notes that this node cannot see the cluster's last backup in the place.
func (w *Watch) BackupMissing() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backups.missing = time.Now()
}

func (b *backups) follow(g *registry.Registry, ready bool) {
	if b.state = backupjob.Read(g); b.interval == 0 || !ready {
		return
	}
	since, due := b.state.DueSince(b.interval, time.Now())
	if !due || !since.Equal(b.dueSince) {
		b.seenDue = time.Time{}
	}
	if b.dueSince = since; due {
		b.seenDue = cmp.Or(b.seenDue, time.Now())
	}
}

func (b *backups) overdue() bool {
	grace := b.interval / 2
	return time.Since(b.dueSince) > grace && time.Since(b.seenDue) > min(grace, catchUpTime)
}

// findings has at most one item. An interrupted attempt is no failure, because another node repeats it.
func (b *backups) findings(node string) []*controlpb.Finding {
	switch failure := b.state.Failure; {
	case b.seenDue.IsZero():
	case failure != nil:
		what := fmt.Sprintf("the backup on %s failed at %s: %s", failure.MemberId, clock(endOf(failure)), failure.Error)
		return []*controlpb.Finding{BackupFailed.finding("", what, "repair the cause, which that node's log has in full; the nodes keep trying")}
	case b.overdue():
		return []*controlpb.Finding{BackupOverdue.finding("", "a backup is overdue"+b.whyOverdue(node), "")}
	}
	return nil
}

// placeFindings is independent of [backups.findings], because backups succeed on a volume that is not mounted or not shared.
func (b *backups) placeFindings(node string) []*controlpb.Finding {
	if b.missing.IsZero() || time.Since(b.missing) >= BackupMissing.Lingers() {
		return nil
	}
	what := fmt.Sprintf("at %s, %s could not see the cluster's last backup, so it may be storing backups on its own disk", clock(b.missing), node)
	return []*controlpb.Finding{BackupMissing.finding(node, what,
		"check that the backups' volume is mounted there, and that all nodes share it; this warning ends after a day, or when that node restarts")}
}

func (b *backups) whyOverdue(node string) string {
	switch run := b.state.Latest; {
	case run.GetResult() == logpb.Run_RESULT_RUNNING:
		return fmt.Sprintf(": %s has been taking one since %s", run.MemberId, clock(time.Unix(0, run.StartedNs)))
	case b.obstacle != "":
		return ", and " + node + " cannot take one: " + b.obstacle
	}
	return ""
}

// Backup returns the node's setting and the last backup.
func (l *Look) Backup() *controlpb.BackupStatus {
	status := &controlpb.BackupStatus{}
	if l.backups.interval > 0 {
		status.Interval = durationpb.New(l.backups.interval)
	}
	if run := l.backups.state.Success; run != nil {
		status.LastSuccess, status.Node, status.Duration = timestamppb.New(endOf(run)), run.MemberId, durationpb.New(time.Duration(run.DurationNs))
	}
	return status
}

func endOf(run *logpb.Run) time.Time { return time.Unix(0, run.StartedNs+run.DurationNs) }

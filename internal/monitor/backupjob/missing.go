package backupjob

import "context"

type missingKey struct{}

// OnMissing returns a context for one attempt at a backup, in which [ReportMissing] calls f.
func OnMissing(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, missingKey{}, f)
}

// ReportMissing tells the node that the place of the backups lacks the cluster's last backup. The attempt may still succeed.
func ReportMissing(ctx context.Context) {
	if f, ok := ctx.Value(missingKey{}).(func()); ok {
		f()
	}
}

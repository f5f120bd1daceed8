package client

import "context"

// This file and [Withhold] serve a function of Run whose work runs outside the process, as in package supervisor.

// NextRenewal returns a channel that is closed when the lease of the leadership that [Client.Run] made ctx for is next renewed or
// shortened. Use it with [Client.Held] to move a deadline that is enforced elsewhere. For any other context, the channel is nil.
func NextRenewal(ctx context.Context) (changed <-chan struct{}) {
	withLease(ctx, func(l *leaseContext) { changed = l.holder.seen.nextChange() })
	return changed
}

// ReportLapse has the end of the leadership that [Client.Run] made ctx for recorded as an expiry, and not as a resignation. Call it
// if the function stops its work for lack of renewals before ctx has ended. It does nothing for any other context.
func ReportLapse(ctx context.Context) { withLease(ctx, (*leaseContext).markLapsed) }

// ReportFailure makes the scope that [Client.Run] made ctx for alert after its release, as it does if the function fails while ctx is
// live. Call it if the work has failed, and the program ends Run before the function returns. It does nothing for any other context.
func ReportFailure(ctx context.Context) {
	withLease(ctx, func(l *leaseContext) { l.holder.member.MarkFailed(l.token.Scope, l.token.Fence) })
}

// withLease calls f with mu held, if ctx comes from Run.
func withLease(ctx context.Context, f func(*leaseContext)) {
	if l, ok := ctx.Value(leaseKey{}).(*leaseContext); ok {
		l.runner.mu.Lock()
		defer l.runner.mu.Unlock()
		f(l)
	}
}

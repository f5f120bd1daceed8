package client

import "context"

// Lapsing reports whether the leadership that [Client.Run] made ctx for has ended, or ends within [Options.Margin]. Unlike
// ctx.Err, it stays false during a handover, so work that is allowed to finish can use it to stop before the lease does. It is
// true for a context that does not come from Run.
func Lapsing(ctx context.Context) bool {
	if Leading(ctx) != nil {
		return true
	}
	l := ctx.Value(leaseKey{}).(*leaseContext)
	return l.holder.lapsed() && l.Err() != nil // Err notes that the function knows
}

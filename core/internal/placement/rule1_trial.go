package placement

// Rule 1, trial. A worker is on trial in a set until it has a shard open, and again after a failure.

// firstStep is how many shards of a set move to a worker before it has served one.
const firstStep = 2

// onTrial reports whether the worker has yet to show that it can serve the shard.
func (w *Worker) onTrial() bool {
	servedBefore := w.Owner && (w.Resumed || w.SlowestLoad != 0) // only an outage or a cordon has taken its shards
	proven := w.Open > 0 || servedBefore
	return w.Reports && (!proven || w.Failing() || w.isSuspect())
}

// hadFirstStep reports whether a worker is on trial, and has been given all the shards that this allows.
func (w *Worker) hadFirstStep(s Shard) bool {
	// The shards for which it was preparing were its first step, even if their handovers have ended without it.
	spentOnPreparing := w.Unprepared && (!s.Led || w.FailedPrepares > 0)
	return w.onTrial() && (w.step() <= 0 || spentOnPreparing)
}

package placement

// Rule 3, limit. No worker is given a shard beyond twice its fair share, if another differs from it only in load.

// Overloads reports whether the shard would take a worker beyond twice its fair share. A worker that is back from an outage only
// gets what it had.
func (p *Pool) Overloads(w *Worker) bool {
	has := w.Open + w.pending()
	return has > 0 && !w.Regains() && int64(has+1)*int64(p.Workers.Weight()) > 2*int64(p.Shard.SetSize)*int64(w.Weight)
}

// Relieves reports whether a worker may take the shard instead of one that it would overload.
func (p *Pool) Relieves(w *Worker) bool { return !p.distrusts(w) && !p.Overloads(w) }

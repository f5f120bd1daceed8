package placement

// Rule 2, vacancies and shutdowns. A shard that needs a leader now goes to the workers with the best standing, so this rule never
// keeps it vacant.

// Skips reports whether the shard passes over a worker with some grade, because a better one can take it.
func (p *Pool) Skips(g Grade) bool {
	r := p.rank(g)
	return r != rank{} && p.bestRank().before(r)
}

// distrusts is like Skips, but it is false for a worker that is only occupied.
func (p *Pool) distrusts(w *Worker) bool {
	s := p.rank(w.Grade(p.Shard)).standing
	return s != ready && p.bestRank().standing < s
}

// Drops reports whether a released shard passes over the successor that was chosen for it, because that has not finished preparing.
// prepared means that it has prepared for this shard, even if it is now preparing for another.
func (p *Pool) Drops(w *Worker, prepared bool) bool {
	return !prepared && w.Unprepared && p.distrusts(w)
}

// standing says how far a worker is trusted. Lower is better.
type standing uint8

const (
	ready     standing = iota // it serves shards of the set, reports nothing, or has room in its first step
	restarted                 // the same, but it may be the process that has just died with the shard
	stumbling                 // it has failed, but still serves shards of the set
	unproven                  // it is on trial, and has had its first step
	suspect                   // the same, and it follows an early death
	broken                    // it has failed, and serves none
)

func (w *Worker) standing(s Shard) standing {
	full := w.hadFirstStep(s) // rule 1
	failed := w.Reports && w.hasFailed(s, full)
	switch {
	case failed && w.sharesRetries(s): // rule 7
		return ready
	case failed && w.Open > 0: // rule 6
		return stumbling
	case failed:
		return broken
	case full && w.isSuspect(): // rule 8
		return suspect
	case full:
		return unproven
	case w.MayBeRestart:
		return restarted
	}
	return ready
}

func (w *Worker) hasFailed(s Shard, hadFirstStep bool) bool {
	stillRetrying := hadFirstStep && w.retries()
	wouldFailAgain := s.Failed && w.lastLoadFailed()
	return w.PauseLeft() > 0 || stillRetrying || wouldFailAgain
}

// rank orders the workers for one shard.
type rank struct {
	standing standing
	occupied bool // it needs its room for its own shards, or a handover would have to wait for it
}

func (r rank) before(o rank) bool {
	return r.standing < o.standing || r.standing == o.standing && !r.occupied && o.occupied
}

// Grade is what a worker's own facts say about its rank for a shard. No worker has the zero Grade.
type Grade struct {
	rank  rank
	known bool
}

// Grade returns the worker's grade for a shard.
func (w *Worker) Grade(s Shard) Grade { return Grade{rank{w.standing(s), w.occupied(s)}, true} }

func (w *Worker) occupied(s Shard) bool {
	awaitsOthers := w.AwaitsOwn && !w.Owner
	regainsOthers := s.OwnerAbsent && w.justResumed()
	delaysHandover := s.Led && !w.mayPrepare()
	return awaitsOthers || regainsOthers || delaysHandover
}

// rank takes a doubtful worker for ready if the pool cannot do without it.
func (p *Pool) rank(g Grade) rank {
	s, r := &p.Shard, g.rank
	tooEarlyToJudge := s.ColdStart && r.standing >= stumbling && r.standing < broken
	if tooEarlyToJudge || p.needs(r.standing) {
		r.standing, r.occupied = ready, r.occupied || s.CanWait
	}
	return r
}

// needs reports whether too many workers have a standing for the shard to skip them.
func (p *Pool) needs(s standing) bool { return s == unproven && !p.fewAreOnTrial() }

// fewAreOnTrial reports whether at most a third of the workers, rounded up, are unproven. The others can then do without them,
// with at most twice their fair shares.
func (p *Pool) fewAreOnTrial() bool {
	if !p.counted {
		n := p.Workers.Len()
		left := (n + 2) / 3
		for i := 0; i < n && left >= 0; i++ {
			if p.Workers.Grade(i, &p.Shard).rank.standing == unproven {
				left--
			}
		}
		p.counted, p.fewOnTrial = true, left >= 0
	}
	return p.fewOnTrial
}

func (p *Pool) bestRank() rank {
	if !p.ranked {
		p.ranked, p.best = true, rank{broken, true}
		for i := 0; i < p.Workers.Len() && p.best != (rank{}); i++ {
			if r := p.rank(p.Workers.Grade(i, &p.Shard)); r.before(p.best) && p.Workers.Able(i) {
				p.best = r
			}
		}
	}
	return p.best
}

package raftlog

// leaveFormat2 converts the state of a directory in format 2, in memory. The first write of that state decides, and every
// [Open] completes what a crash has left undone.
func (l *Log) leaveFormat2() {
	l.state.schema = schema
	if l.wal != nil {
		_, next := l.wal.position()
		l.state.HeadersFrom = next + 1 // an empty segment without a header may be named next
	}
	l.logger.Info("converting the data directory to format 3; release 0.2 can no longer open it", "path", l.folder)
}

// startHeaders ends the last segment if it dates from format 2, so that new frames go into one with a header.
func (l *Log) startHeaders() (err error) {
	s := l.state
	if needed, err := l.wal.useHeaders(s.HeadersFrom); err != nil || !needed {
		return err
	}
	if s.FirstSegment, s.LastSegment, err = l.wal.next(0); err != nil {
		return err
	}
	l.takeHardState()
	return l.writeState()
}

// useHeaders gives a header to new segments from the given number on, and reports whether the last segment lacks
// one. In that case it repeats the hard state in one more frame, so that the next segment reaches that number. An empty log has
// none to repeat, and keeps its segment until the next start or checkpoint.
func (w *wal) useHeaders(from uint64) (needsSegment bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return false, w.err
	}
	w.headersFrom = from
	if w.hard == nil || w.hasHeader(w.last().first) {
		return false, nil
	}
	w.err = w.write(w.hard, nil)
	return true, w.err
}

package raftlog

// format3Protocol is the protocol version whose activation ends rollbacks to release 0.2. Until then a directory
// that the release created stays in format 2.
const format3Protocol = 4

// upgrade converts the directory from format 2 to format 3. The first write of the state decides, and Open
// completes the rest after a crash. No batch may be written concurrently.
func (l *Log) upgrade() error {
	err := l.update("upgrade the data format", func() error {
		l.state.schema = schema
		if l.wal == nil {
			return nil
		}
		_, next := l.wal.position()
		l.state.HeadersFrom = next + 1 // an empty segment without a header may be named next
		if err := l.writeState(); err != nil {
			return err
		}
		return l.startHeaders()
	})
	if err == nil {
		l.logger.Info("upgraded the data directory to format 3; earlier releases can no longer open it", "path", l.folder)
	}
	return err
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
// one. In that case it repeats the hard state in one more frame, so that the next segment reaches that number.
func (w *wal) useHeaders(from uint64) (needsSegment bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return false, w.err
	}
	w.headersFrom = from
	if from == 0 || w.hasHeader(w.last().first) {
		return false, nil
	}
	w.err = w.write(w.hard, nil)
	return true, w.err
}

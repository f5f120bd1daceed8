package stores

import "context"

// compacting is a driver whose server keeps old revisions until its operator has it compacted.
type compacting interface {
	Uncompacted(ctx context.Context) (bool, error)
}

// Uncompacted reports whether the server is filling up with old revisions. It is cheap enough to call every second, and never
// compacts the server, whose other users may need those revisions.
func (l *Log) Uncompacted(ctx context.Context) (bool, error) {
	if c, ok := l.cells.(compacting); ok {
		ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
		return c.Uncompacted(ctx)
	}
	return false, nil
}

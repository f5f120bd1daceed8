package postgres

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/core/store"
)

// Look is part of stores.Cells.
func (s *server) Look(ctx context.Context, r store.Range) (found store.Sight, err error) {
	if s.isNewSpare.Swap(false) {
		if err := s.endHalfSent(ctx); err != nil {
			return found, s.explain(err)
		}
	}
	var version int64
	var names []string
	var values [][]byte
	columns, into := "a.answered_by, a.version, a.head, a.names, a.vals", []any{&found.Server, &version, &found.Head, &names, &values}
	if s.direct() {
		columns += ", (extract(epoch FROM pg_catalog.clock_timestamp()) * 1000000000)::bigint"
		into = append(into, &found.Clock.NowNs)
	}
	err = s.call(ctx, "log_look", []any{r.From, r.To, int64(r.Bytes), int64(r.Most), r.Prove}, columns, into...)
	if err != nil {
		return found, s.explain(err)
	}
	found.Version = uint64(version) //nolint:gosec // it counts from 1
	found.Clock.StartedNs = startedNs(found.Server)
	for i, name := range names {
		found.Cells = append(found.Cells, store.Cell{Name: name, Value: values[i]})
	}
	return found, nil
}

// startedNs returns the start time that the identity of a server has in direct mode, or 0.
func startedNs(identity string) int64 {
	digits, _, _ := strings.Cut(strings.TrimPrefix(identity, "pg-direct:"), ":")
	us, _ := strconv.ParseInt(digits, 10, 64)
	return us * 1000
}

// Change is part of stores.Cells.
func (s *server) Change(ctx context.Context, c *store.Change) (version uint64, err error) {
	names, values, lows, highs := []string{}, [][]byte{}, []string{}, []string{}
	for _, w := range c.Write {
		names, values = append(names, w.Name), append(values, w.Value)
	}
	for _, d := range c.Drop {
		lows, highs = append(lows, d[0]), append(highs, d[1])
	}
	after, trail, err := trailOf(c.Trail)
	if err != nil {
		return 0, err
	}
	head := c.Head
	if head == nil {
		head = []byte{} // not NULL
	}
	var changed int64
	args := []any{c.Server, int64(c.Version), head, names, values, lows, highs, after, trail} //nolint:gosec // it came from there
	if s.direct() || c.Notify || len(c.Replaces) > 0 {
		changed, err = s.changeDirect(ctx, c, args)
	} else {
		err = s.call(ctx, "log_change", args, "a.a", &changed)
	}
	if err != nil {
		return 0, s.explain(err)
	}
	if s.direct() {
		return uint64(changed), nil //nolint:gosec // not negative
	}
	s.startPublishing()
	if c.Trail != nil || c.TrimTrailTo > 0 {
		if c.TrimTrailTo > 0 && changed > 0 {
			s.trimTo.Store(trimTarget(c))
		}
		signal(s.trail)
	}
	return uint64(changed), nil //nolint:gosec // not negative
}

func trimTarget(c *store.Change) int64 { return int64(min(c.TrimTrailTo, math.MaxInt64)) } //nolint:gosec // bounded

package postgres

import (
	"context"
	"encoding/json"
	"math"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// publishWithin bounds one step of publish, and is the pause after one that failed.
const publishWithin = 10 * time.Second

// startPublishing starts [server.publish] unless it runs already. A spare needs it only once it has been put to use.
func (s *server) startPublishing() { s.publisher.Do(func() { go s.publish() }) }

// publish has the tables that people read follow the audit trail, until s ends.
func (s *server) publish() {
	for s.life.Err() == nil {
		ctx, cancel := context.WithTimeout(s.life, publishWithin)
		more, err := s.publishNext(ctx)
		cancel()
		if trimmed := s.trim(s.life); more || trimmed {
			continue
		}
		var again <-chan time.Time
		if err != nil && s.life.Err() == nil {
			s.options.Logger.Warn("the tables of leaders and audit records lag behind", "schema", s.options.Schema, "error", err)
			again = time.After(publishWithin)
		}
		select {
		case <-s.trail:
		case <-again:
		case <-s.life.Done():
		}
	}
}

// byIndex keeps a publication from scanning the whole table audit, which the generic plans of its functions would do.
const byIndex = `set_config('enable_seqscan', 'off', true) || set_config('jit', 'off', true)`

// publishNext publishes the records that have waited longest, and reports whether there were any.
func (s *server) publishNext(ctx context.Context) (found bool, err error) {
	err = s.query(ctx, `SELECT `+byIndex+`, "`+s.options.Schema+`".log_publish()`, nil, nil, &found)
	return found, err
}

// trim deletes some of the rows of the table audit that the retention has dropped, and reports whether it found any.
// After a failure, the next trimming of the log tries again.
func (s *server) trim(ctx context.Context) (found bool) {
	to := s.trimTo.Load()
	if to == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, publishWithin)
	defer cancel()
	if err := s.call(ctx, "log_trim_audit", []any{to}, "a.a", &found); err != nil && s.life.Err() == nil {
		s.options.Logger.Warn("cannot delete old rows of the table audit; check that the schema is migrated and that this role may execute log_trim_audit",
			"schema", s.options.Schema, "error", err)
	}
	if !found {
		s.trimTo.CompareAndSwap(to, 0)
	}
	return found
}

// transition is an audit record as the table audit has it.
type transition struct {
	Seq           uint64            `json:"seq"`
	Revision      uint64            `json:"revision"`
	Ordinal       uint32            `json:"ordinal"`
	Kind          string            `json:"kind"`
	Scope         string            `json:"scope"`
	ScopeKind     string            `json:"scope_kind"`
	Labels        map[string]string `json:"labels,omitempty"`
	MemberID      string            `json:"member_id"`
	Session       uint64            `json:"session"`
	Term          uint64            `json:"term"`
	Fence         uint64            `json:"fence"`
	Reason        string            `json:"reason"`
	CorrelationID string            `json:"correlation_id"`
	Actor         string            `json:"actor"`
	WallNs        int64             `json:"wall_ns"`
	IssuedWallNs  int64             `json:"issued_wall_ns"`
	Hash          []byte            `json:"hash"`
}

func trailOf(t *store.TrailChange) (after int64, records string, err error) {
	if t == nil {
		return 0, "", nil
	}
	all := []transition{}
	for _, r := range t.Records {
		all = append(all, transition{r.Seq, r.Revision, r.Ordinal, core.EventKind(r.Kind).String(), r.Scope, r.ScopeKind, r.Labels, r.MemberId,
			r.Session, r.Term, r.Fence, r.Reason, r.CorrelationId, r.Actor, r.WallNs, r.IssuedWallNs, r.Hash})
	}
	data, err := json.Marshal(all)
	return int64(min(t.After, math.MaxInt64)), string(data), err //nolint:gosec // bounded
}

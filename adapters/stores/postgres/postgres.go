// Package postgres keeps the log in a schema of a PostgreSQL database (version 14 or newer). Each
// call is one transaction. Nothing rests on the state of a session, so a pooler in transaction mode
// may stand in between.
//
// Whatever is acknowledged was committed synchronously. A commit whose answer did not come is
// reported as unknown, and never repeated here.
package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"math"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// DefaultSchema holds the log unless Options name another.
const DefaultSchema = "leadership"

// Options say where the log lies and how it is reached.
type Options struct {
	URL       string       // postgres://user@host:port/database?options; of several hosts, the one that takes writes is used
	Password  string       // empty: as URL and the environment say
	Schema    string       // empty: DefaultSchema
	ClusterID string       // of the registry
	Logger    *slog.Logger // nil: nothing is logged
}

// server is a schema of a database as stores.Cells.
type server struct {
	options Options
	pool    *pgxpool.Pool
	life    context.Context // ends with Close
	end     context.CancelFunc
	trail   chan struct{} // there may be something to publish
}

// Open is stores.Open for a schema, which it first brings up to date if the role may.
func Open(ctx context.Context, o Options) (*stores.Log, error) {
	o.Schema, o.Logger = cmp.Or(o.Schema, DefaultSchema), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if err := checkSchema(o.Schema); err != nil {
		return nil, err
	}
	pool, err := newPool(ctx, o)
	if err != nil {
		return nil, store.Unfitf("URL: %v", err)
	}
	s := &server{options: o, pool: pool, trail: make(chan struct{}, 1)}
	s.life, s.end = context.WithCancel(context.Background())
	log, err := stores.Open(ctx, s, o.ClusterID, func(ctx context.Context) error {
		return s.explain(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return migrate(ctx, tx, o.Schema) }))
	})
	if err == nil {
		go s.publish()
	}
	return log, err
}

// Close is part of stores.Cells.
func (s *server) Close() error {
	s.end()
	s.pool.Close()
	return nil
}

// publishWithin bounds one step of publish, and is the pause after one that failed.
const publishWithin = 10 * time.Second

// Look is part of stores.Cells.
func (s *server) Look(ctx context.Context, r store.Range) (found store.Sight, err error) {
	var version int64
	var names []string
	var values [][]byte
	err = s.call(ctx, "log_look", []any{r.From, r.To, int64(r.Bytes), int64(r.Most), r.Prove},
		"a.answered_by, a.version, a.head, a.names, a.vals", &found.Server, &version, &found.Head, &names, &values)
	if err != nil {
		return found, s.explain(err)
	}
	found.Version = uint64(version) //nolint:gosec // it counts from 1
	for i, name := range names {
		found.Cells = append(found.Cells, store.Cell{Name: name, Value: values[i]})
	}
	return found, nil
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
	err = s.call(ctx, "log_change", []any{c.Server, int64(c.Version), head, names, values, lows, highs, after, trail}, "a.a", &changed) //nolint:gosec // it came from there
	if err != nil {
		return 0, s.explain(err)
	}
	if c.Trail != nil {
		select {
		case s.trail <- struct{}{}:
		default:
		}
	}
	return uint64(changed), nil //nolint:gosec // not negative
}

// publish has the tables that people read follow the audit trail, until s ends.
func (s *server) publish() {
	for s.life.Err() == nil {
		ctx, cancel := context.WithTimeout(s.life, publishWithin)
		var more bool
		err := s.call(ctx, "log_publish", nil, "a.a", &more)
		cancel()
		if more {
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

package migrate

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/raftlog"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/legacy/oldlayout"
	"github.com/omnirelay/leadership/internal/node/nodeconfig"
	"github.com/omnirelay/leadership/internal/tool/backup"
	"github.com/omnirelay/leadership/internal/tool/backup/backuptest"
)

// estate has three data directories and two stores, which a registry moves among.
type estate struct {
	history *backuptest.History
	dir     string
	stores  map[string]*backuptest.Store
	budget  int // store calls until one fails; negative: none does
}

func newEstate(t *testing.T, place string) *estate {
	t.Helper()
	e := &estate{backuptest.NewHistory(t, 6), t.TempDir(), map[string]*backuptest.Store{"a:1": backuptest.NewStore("a"), "b:1": backuptest.NewStore("b")}, -1}
	if place == "raft" {
		e.history.WriteRaft(t, e.configs(place))
	} else {
		e.history.WriteStore(t, e.stores[place])
	}
	return e
}

// configs describes the same three nodes with the registry in "raft" or in the store at an address.
func (e *estate) configs(place string) []*config.Config {
	configs := backuptest.RaftConfigs(e.dir)
	for _, c := range configs {
		if place != "raft" {
			c.Registry = backuptest.StoreConfig(place).Registry
		}
	}
	return configs
}

type budgetStore struct {
	*backuptest.Store
	budget *int
}

func (s budgetStore) Do(ctx context.Context, c *corestore.Call) *corestore.Reply {
	reply := s.Store.Do(ctx, c)
	if *s.budget--; *s.budget == -1 {
		return &corestore.Reply{Status: corestore.Failed, Text: "the reply was lost"}
	}
	return reply
}

func (e *estate) migration(from, to string) *migration {
	return &migration{console: backup.Console{Out: io.Discard, Yes: true}, from: e.configs(from), to: e.configs(to),
		open: func(_ context.Context, c *config.Config, use func(backup.Store) error) error {
			return use(budgetStore{e.stores[c.Registry.Redis.Address], &e.budget})
		}}
}

// serves reports whether nodes that were started with the place's configuration would get a registry to serve.
func (e *estate) serves(t *testing.T, place string) bool {
	t.Helper()
	if place != "raft" {
		lead := e.stores[place].Lead(t)
		return lead != nil && lead.Closed == ""
	}
	return raftRegistry(e.configs(place)[0]) != nil
}

func (e *estate) mustBeAt(t *testing.T, place string) {
	t.Helper()
	for _, other := range []string{"raft", "a:1", "b:1"} {
		if e.serves(t, other) != (other == place) {
			t.Fatalf("the registry should be at %s only; %s serves: %t", place, other, other != place)
		}
	}
	check := func(log *backup.StoredLog) error {
		backuptest.MustGoOn(t, e.history, log.Registry, log.Trails[0])
		if next := max(log.JumpsTo, log.Registry.LastFence()+1); next <= e.history.Last.LastFence()+1 {
			t.Errorf("the next fence is %d", next)
		}
		return nil
	}
	var err error
	if place == "raft" {
		err = backup.ReadNodes(e.configs(place), check)
	} else if log, failed := backup.ReadLog(t.Context(), e.stores[place]); failed != nil {
		err = failed
	} else {
		err = check(log)
	}
	for _, c := range e.configs(place) {
		log, _, failed := raftlog.Open(nodeconfig.LogOptions(c, c.DataDir))
		if failed == nil {
			failed = log.Close()
		}
		err = errors.Join(err, failed)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestMigrateBetweenStoresAndBack(t *testing.T) {
	e, from := newEstate(t, "raft"), "raft"
	for _, to := range []string{"a:1", "b:1", "a:1", "raft"} {
		for range 2 { // repeating a finished migration changes nothing
			if err := e.migration(from, to).run(t.Context()); err != nil {
				t.Fatalf("%s to %s: %v", from, to, err)
			}
			e.mustBeAt(t, to)
		}
		from = to
	}
}

// Whichever reply is lost, at most one end serves, and the migration can be finished.
func TestInterruptedMigrationResumes(t *testing.T) {
	t.Parallel()
	for _, way := range [][2]string{{"raft", "a:1"}, {"a:1", "b:1"}, {"a:1", "raft"}} {
		t.Run(way[0]+" to "+way[1], func(t *testing.T) {
			t.Parallel()
			for calls, interrupted := 0, true; interrupted; calls++ {
				e := newEstate(t, way[0])
				e.budget = calls
				err := e.migration(way[0], way[1]).run(t.Context())
				if interrupted, e.budget = e.budget < 0, -1; e.serves(t, way[0]) && e.serves(t, way[1]) {
					t.Fatalf("%v after %d calls (%v): both ends serve", way, calls, err)
				}
				if err := e.migration(way[0], way[1]).run(t.Context()); err != nil {
					t.Fatalf("%v after %d calls: %v", way, calls, err)
				}
				e.mustBeAt(t, way[1])
			}
		})
	}
}

func TestReopenOnlyBeforeTheRestore(t *testing.T) {
	for _, from := range []string{"raft", "a:1"} {
		e := newEstate(t, from)
		m := e.migration(from, "b:1")
		err := m.withSource(t.Context(), func(src *source) error { return src.set(note{copying, nodeconfig.Place(m.to[0])}) })
		if err != nil || e.serves(t, from) {
			t.Fatalf("%s was not closed: %v", from, err)
		}
		if err := m.reopen(t.Context()); err != nil || !e.serves(t, from) {
			t.Fatalf("%s was not reopened: %v", from, err)
		}
		if err := m.run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := m.reopen(t.Context()); err == nil || e.serves(t, from) {
			t.Errorf("%s was reopened after the migration: %v", from, err)
		}
	}
}

func TestMigrateRefuses(t *testing.T) {
	e := newEstate(t, "raft")
	refused := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) || !e.serves(t, "raft") {
			t.Errorf("got %v, want %q and an untouched source", err, want)
		}
	}
	m := e.migration("raft", "a:1")
	m.from = m.from[:1]
	refused(m.run(t.Context()), "1 of 3 voters")
	m = e.migration("raft", "a:1")
	refused(withDirectory(m.from[2], func() error { return m.run(t.Context()) }), "stop the node first")
	m.console.Yes = false
	refused(m.run(t.Context()), "--yes")
	e.history.WriteStore(t, e.stores["b:1"])
	refused(e.migration("raft", "b:1").run(t.Context()), "already holds a registry")
	refused(e.migration("raft", "b:1").adopt(t.Context()), "was not migrated")

	// A registry that has moved is neither moved elsewhere nor revived by a jump.
	if err := e.migration("b:1", "a:1").move(t.Context(), mustSource(t, e.stores["b:1"])); err != nil {
		t.Fatal(err)
	}
	refused(e.migration("b:1", "raft").run(t.Context()), "migrate it from there")
	if closed := e.stores["b:1"].Lead(t).Closed; !oldlayout.Migrated(closed) {
		t.Errorf("a fence jump would revive the source, which is closed with %q", closed)
	}
}

func mustSource(t *testing.T, s backup.Store) *source {
	t.Helper()
	src, err := storeSource(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	return src
}

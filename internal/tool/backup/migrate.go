package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/disk"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core/log/external"
	"github.com/omnirelay/leadership/core/registry"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/node/nodeconfig"
)

// Migrate moves a registry from one store to another. Repeat it if it was interrupted.
func Migrate(ctx context.Context, console Console, from, to []*config.Config) error {
	return (&migration{console: console, from: from, to: to, open: withStore}).run(ctx)
}

// Reopen returns the source of a migration to service, if the restore has not begun.
func Reopen(ctx context.Context, console Console, from []*config.Config) error {
	return (&migration{console: console, from: from, open: withStore}).reopen(ctx)
}

// Adopt prepares the data directories of nodes for the store that their registry was migrated to.
func Adopt(ctx context.Context, console Console, to []*config.Config) error {
	return (&migration{console: console, to: to, open: withStore}).adopt(ctx)
}

// migration never lets both ends serve: it closes the source before it fills the target. A note at the source
// records how far it got.
type migration struct {
	console  Console
	from, to []*config.Config
	open     func(context.Context, *config.Config, func(store) error) error
}

// note is why a source is closed. The zero value means that no migration closed it.
type note struct {
	stage  int
	target string
}

// The stages of a migration.
const (
	copying = iota + 1 // the target is untouched
	filling            // the target may have served
	migrated
)

var notePrefixes = []string{copying: "moving to ", filling: "handed over to ", migrated: "moved to "}

func (n note) String() string { return notePrefixes[n.stage] + n.target }

func parseNote(text string) note {
	for stage := copying; stage <= migrated; stage++ {
		if target, ok := strings.CutPrefix(text, notePrefixes[stage]); ok {
			return note{stage, target}
		}
	}
	return note{}
}

// source is where a registry is moved from.
type source struct {
	note note
	read func(use func(*standingLog) error) error
	set  func(note) error // closes the source; the zero note reopens it
}

func (m *migration) withSource(ctx context.Context, use func(*source) error) error {
	if !m.from[0].Registry.External() {
		return withRaftSource(m.from, use)
	}
	return m.open(ctx, m.from[0], func(s store) error {
		src, err := storeSource(ctx, s)
		if err != nil {
			return fmt.Errorf("%s: %w", nodeconfig.Place(m.from[0]), err)
		}
		return use(src)
	})
}

func (m *migration) run(ctx context.Context) error {
	from, to := nodeconfig.Place(m.from[0]), nodeconfig.Place(m.to[0])
	switch missing := othersThan(m.to...); {
	case m.from[0].ClusterID != m.to[0].ClusterID:
		return fmt.Errorf("the source is cluster %s and the target is cluster %s; use the same clusterId", m.from[0].ClusterID, m.to[0].ClusterID)
	case from == to:
		return fmt.Errorf("the source and the target are the same: %s", from)
	case !m.to[0].Registry.External() && len(missing) > 0:
		return fmt.Errorf("add --to files for %s: all raft nodes are filled at once", strings.Join(missing, ", "))
	}
	err := m.withSource(ctx, func(src *source) error {
		if src.note.stage > copying && src.note.target != to {
			return fmt.Errorf("the registry of %s was %s; migrate it from there", from, src.note)
		}
		if src.note.stage == migrated {
			return nil
		}
		return m.move(ctx, src)
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(m.console.Out, "done: the registry is at %s\n", to)
	if m.to[0].Registry.External() {
		return m.adopt(ctx)
	}
	return nil
}

func (m *migration) move(ctx context.Context, src *source) error {
	out, to := m.console.Out, nodeconfig.Place(m.to[0])
	if src.note.stage < filling {
		if err := m.checkTarget(ctx); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "from     %s\nto       %s\nThe registry is copied through a temporary backup, which is deleted afterwards.\n"+
		"Every session ends, and no scope has a leader until the target's nodes run.\n", nodeconfig.Place(m.from[0]), to)
	if err := m.console.confirm(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "leaderd-migrate-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "registry.backup")
	for _, step := range []func() error{
		func() error { return src.set(note{max(src.note.stage, copying), to}) },
		func() error {
			return src.read(func(log *standingLog) error {
				return backUp(ctx, out, &standingLog{registry: log.registry, trails: log.trails}, nodeconfig.Place(m.from[0]), path)
			})
		},
		func() error { return src.set(note{filling, to}) },
		func() error { return m.fill(ctx, path) },
		func() error { return src.set(note{migrated, to}) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("%w. The source may be closed: repeat this command, or try --reopen", err)
		}
	}
	return nil
}

// checkTarget refuses a target that holds a registry, unless that one was migrated away.
func (m *migration) checkTarget(ctx context.Context) error {
	occupied := fmt.Errorf("%s already holds a registry, so nothing was changed; choose an empty target", nodeconfig.Place(m.to[0]))
	if m.to[0].Registry.External() {
		return m.open(ctx, m.to[0], func(s store) error {
			reply, err := ask(ctx, s, &corestore.Call{Confirm: &corestore.Confirm{}})
			if err == nil && reply.Lead != nil && reply.Lead.Closed != restoring && parseNote(reply.Lead.Closed).stage != migrated {
				return occupied
			}
			return err
		})
	}
	if slices.ContainsFunc(m.to, func(c *config.Config) bool { return !m.isRaftSource(c) && raftRegistry(c) != nil }) {
		return occupied
	}
	return nil
}

// isRaftSource reports whether a target node uses the data directory of a source's raft log.
func (m *migration) isRaftSource(c *config.Config) bool {
	return slices.ContainsFunc(m.from, func(f *config.Config) bool {
		a, _ := os.Stat(f.DataDir) // a missing directory is not the same as any other
		b, _ := os.Stat(c.DataDir)
		return !f.Registry.External() && os.SameFile(a, b)
	})
}

// fill restores a backup into whatever part of the target does not have it yet.
func (m *migration) fill(ctx context.Context, path string) error {
	b, err := openBackup(path)
	if err != nil {
		return err
	}
	defer b.file.Close()
	if m.to[0].Registry.External() {
		return m.open(ctx, m.to[0], func(s store) error { return fillStore(ctx, s, m.to[0], b) })
	}
	var empty []*config.Config
	for _, c := range m.to {
		if raftRegistry(c) != nil {
			continue
		}
		err := withDirectory(c, func() error {
			if m.isRaftSource(c) {
				return nil
			}
			return errors.Join(setAside(c.DataDir), os.RemoveAll(filepath.Join(c.DataDir, nodeconfig.MigrationFile)))
		})
		if empty = append(empty, c); err != nil {
			return err
		}
	}
	if len(empty) == 0 {
		return nil
	}
	return restoreNodes(ctx, m.console.Out, empty, b, b.registry.HighestGiven())
}

func fillStore(ctx context.Context, s store, c *config.Config, b *backup) error {
	reply, err := ask(ctx, s, &corestore.Call{Confirm: &corestore.Confirm{}})
	if err != nil {
		return err
	}
	if closed := reply.Lead.GetClosed(); reply.Lead != nil && closed != restoring {
		log, err := readLog(ctx, s)
		if err != nil || log.registry.JumpedOver(b.registry.HighestGiven()) {
			return err // an earlier run has filled it
		}
		if parseNote(closed).stage == migrated {
			if err := recloseStore(ctx, s, restoring); err != nil {
				return err
			}
		}
	}
	_, err = restoreStore(ctx, s, c, b, 0)
	return err
}

func (m *migration) reopen(ctx context.Context) error {
	return m.withSource(ctx, func(src *source) error {
		place := nodeconfig.Place(m.from[0])
		switch {
		case src.note.stage == 0:
			return fmt.Errorf("%s is open, so there is nothing to undo", place)
		case src.note.stage > copying:
			return fmt.Errorf("the registry of %s was %s, which may have served it; repeat the migration to finish it", place, src.note)
		}
		fmt.Fprintf(m.console.Out, "%s is %s, which was not changed.\n", place, src.note)
		if err := m.console.confirm(); err != nil {
			return err
		}
		if err := src.set(note{}); err != nil {
			return err
		}
		fmt.Fprintf(m.console.Out, "%s is open again.\n", place)
		return nil
	})
}

// adopt prepares the data directories of the target's nodes for its store. It skips those that are in use.
func (m *migration) adopt(ctx context.Context) error {
	if !m.to[0].Registry.External() {
		return errors.New("--adopt is not needed for raft: the migration fills all data directories")
	}
	return m.open(ctx, m.to[0], func(s store) error {
		log, err := readLog(ctx, s)
		if err != nil {
			return err
		}
		for _, c := range m.to {
			said, failed := "ready for "+c.Registry.Store, adoptDirectory(c, log.registry)
			if errors.Is(failed, disk.ErrLocked) {
				said, failed = "in use; stop the node, then run leaderd migrate --adopt --to FILE", nil
			}
			if err = errors.Join(err, failed); failed == nil {
				fmt.Fprintf(m.console.Out, "directory  %s: %s is %s\n", c.NodeID, c.DataDir, said)
			}
		}
		return err
	})
}

func adoptDirectory(c *config.Config, moved *registry.Registry) error {
	if log, _, err := raftlog.Open(nodeconfig.LogOptions(c, c.DataDir)); err == nil {
		return log.Close() // it was empty, or is already of this kind
	}
	return withDirectory(c, func() error {
		if g := raftRegistry(c); g != nil && !moved.JumpedOver(g.HighestGiven()) {
			return fmt.Errorf("%s holds a raft log that was not migrated to %s; give this node an empty data directory", c.DataDir, nodeconfig.Place(c))
		}
		if err := setAside(c.DataDir); err != nil {
			return err
		}
		return CreateLog(c)
	})
}

func storeSource(ctx context.Context, s store) (*source, error) {
	log, err := readLog(ctx, s)
	if err != nil {
		return nil, err
	}
	closed := log.lead.Closed
	src := &source{note: parseNote(closed)}
	if src.note.stage == 0 && (closed != "" || log.lead.Identity != log.identity) {
		return nil, errors.New("the store is closed or was replaced, and may have lost writes; run leaderd fence jump first")
	}
	src.read = func(use func(*standingLog) error) error {
		log, err := readLog(ctx, s)
		if err != nil {
			return err
		}
		return use(log)
	}
	src.set = func(n note) (err error) {
		if closed != "" && n.stage != 0 {
			return recloseStore(ctx, s, n.String())
		}
		closed = n.String()
		_, err = ask(ctx, s, &corestore.Call{Close: &corestore.Close{Identity: log.identity, Reason: closed}})
		return err
	}
	return src, nil
}

// recloseStore changes why a log is closed, without opening it in between.
func recloseStore(ctx context.Context, s store, reason string) error {
	log, err := readLog(ctx, s)
	if err != nil || log.lead.Closed == reason {
		return err
	}
	replace, err := external.Replacement(log.registry, log.lead, log.lead.Identity, log.published)
	if err != nil {
		return err
	}
	replace.Lead.Closed = reason
	_, err = ask(ctx, s, &corestore.Call{Replace: replace})
	return err
}

// A raft source is closed by moving each log aside: a node refuses to start from a used directory without one.
const (
	// AsideName is the subdirectory in which a data directory keeps its contents from before a migration.
	AsideName = "before-migration"
)

func withRaftSource(configs []*config.Config, use func(*source) error) error {
	place := nodeconfig.Place(configs[0]) + "\n"
	noteOf := func(c *config.Config) note { return parseNote(nodeconfig.Migration(c)) }
	isAside := func(c *config.Config) bool {
		there, _ := raftlog.Exists(c.DataDir) // reading the log reports the error
		return noteOf(c).stage > copying || noteOf(c).stage == copying && !there
	}
	src := &source{}
	for _, c := range configs {
		if n := noteOf(c); n.stage > src.note.stage {
			src.note = n
		}
	}
	src.read = func(use func(*standingLog) error) error {
		var logs []*config.Config
		for _, c := range configs {
			if logs = append(logs, new(*c)); isAside(c) {
				logs[len(logs)-1].DataDir = filepath.Join(c.DataDir, AsideName)
			}
		}
		return readNodes(logs, use)
	}
	src.set = func(n note) error {
		for _, c := range configs {
			if err := withDirectory(c, func() error { return noteDirectory(c.DataDir, isAside(c), n, place) }); err != nil {
				return err
			}
		}
		return nil
	}
	if src.note.stage < migrated {
		if err := src.read(func(log *standingLog) error { return checkRaftSource(configs, log) }); err != nil {
			return err
		}
	}
	return use(src)
}

// checkRaftSource requires a majority of the voters, stopped: they have every committed entry, and the
// others cannot serve without them.
func checkRaftSource(configs []*config.Config, log *standingLog) error {
	voters, given := 0, 0
	for _, n := range log.registry.Nodes() {
		if n.Stage != registry.NodeLearner {
			if voters++; slices.ContainsFunc(configs, func(c *config.Config) bool { return c.Replica() == n.ID && !slices.Contains(log.damaged, c.NodeID) }) {
				given++
			}
		}
	}
	switch {
	case log.registry.ClusterID() == "":
		return fmt.Errorf("%s holds no registry yet", nodeconfig.Place(configs[0]))
	case log.jumpsTo > 0:
		return errors.New("the source has a pending fence jump; start its nodes once before you migrate it")
	case given <= voters/2:
		return fmt.Errorf("--from names %d of %d voters; give the files of a majority whose logs are not damaged", given, voters)
	}
	for _, c := range configs {
		if err := withDirectory(c, func() error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// noteDirectory writes the note and moves the log aside. The zero note undoes both.
func noteDirectory(dir string, isAside bool, n note, place string) error {
	path := filepath.Join(dir, nodeconfig.MigrationFile)
	if n.stage == 0 {
		if isAside {
			if err := moveLog(filepath.Join(dir, AsideName), dir); err != nil {
				return err
			}
		}
		return os.RemoveAll(path)
	}
	if err := disk.Replace(path, 0o600, []byte(place+n.String())); err != nil || isAside {
		return err
	}
	return setAside(dir)
}

// withDirectory holds the lock on a node's data directory while use runs.
func withDirectory(c *config.Config, use func() error) error {
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return err
	}
	lock, err := disk.Lock(filepath.Join(c.DataDir, "lock"))
	if err != nil {
		return fmt.Errorf("%s: cannot lock %s: %w; stop the node first", c.NodeID, c.DataDir, err)
	}
	defer lock.Close()
	return use()
}

// raftRegistry returns the registry in a node's raft log, or nil if its data directory has no readable one.
func raftRegistry(c *config.Config) (g *registry.Registry) {
	asRaft := *c
	asRaft.Registry.Store = config.StoreRaft
	_ = readNodes([]*config.Config{&asRaft}, func(log *standingLog) error { g = log.registry; return nil }) // an error leaves g nil
	return g
}

// setAside moves the log of a data directory, if it has one, into AsideName. It deletes nothing.
func setAside(dir string) error {
	if there, err := raftlog.Exists(dir); err != nil || !there {
		return err
	}
	aside := filepath.Join(dir, AsideName)
	if err := os.Rename(aside, fmt.Sprint(aside, "-", time.Now().UnixNano())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Mkdir(aside, 0o700); err != nil {
		return err
	}
	return moveLog(dir, aside)
}

// moveLog moves a log, and then the fence jump that belongs to it, from one data directory to another.
func moveLog(from, to string) error {
	if err := os.Rename(filepath.Join(from, "log"), filepath.Join(to, "log")); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(from, "jump"), filepath.Join(to, "jump")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(disk.SyncFolder(to), disk.SyncFolder(from))
}

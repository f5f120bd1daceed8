package backup

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/disk"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// Save writes the registry that the configurations name to the file at path.
func Save(ctx context.Context, out io.Writer, configs []*config.Config, path string) error {
	return readRegistry(ctx, configs, func(log *standingLog) error { return backUp(ctx, out, log, placeOf(configs[0]), path) })
}

// backUp writes a log to a file, unless it may lack something.
func backUp(ctx context.Context, out io.Writer, log *standingLog, place, path string) error {
	if closed := log.lead.GetClosed(); closed != "" {
		return fmt.Errorf("%s is closed and may have lost acknowledged writes: %s. Run leaderd fence jump first", place, closed)
	}
	if log.lead.GetIdentity() != log.identity {
		return fmt.Errorf("%s was restarted or replaced and may have lost acknowledged writes; start the nodes and wait until they are ready, or run leaderd fence jump", place)
	}
	if err := checkTarget(path); err != nil {
		return err
	}
	sweep(filepath.Dir(path))
	t := &trail{page: log.trail, newest: log.registry.History().Records()}
	gap, err := t.skipGaps(ctx)
	if err != nil {
		return err
	}
	if gap && holdsRecordBefore(ctx, path, t.after) {
		return fmt.Errorf("audit record %d is unavailable, so the new backup would lack records that %s has; nothing was changed: move that file, or choose another path", t.after, path)
	}
	s, err := writeBackup(ctx, path, log.registry, t)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s: %s\n", path, told(log.registry, s))
	if gap {
		fmt.Fprintf(out, "Audit record %d is unavailable, so the backup has only the records after it.\n", t.after)
	}
	if log.jumpsTo > 0 {
		fmt.Fprintf(out, "A fence jump is still pending: restore this backup with --above %d.\n", log.jumpsTo)
	}
	return nil
}

// checkTarget refuses a path that holds anything but a backup, which need not be whole, or an empty file.
func checkTarget(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is a directory, link or device; nothing was changed: give the path of a regular file", path)
	case info.Size() == 0:
		return nil
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if unzipped, err := gzip.NewReader(file); err != nil || unzipped.Comment != backupFormat {
		return fmt.Errorf("%s exists and is not a backup; nothing was changed: choose another path, and put --config before each configuration file", path)
	}
	return nil
}

// holdsRecordBefore reports whether a file is a backup whose audit trail begins at or before a record.
func holdsRecordBefore(ctx context.Context, path string, seq uint64) bool {
	b, err := openBackup(path)
	if err != nil {
		return false
	}
	defer b.file.Close()
	records, _ := b.page(ctx, 0)
	return len(records) > 0 && records[0].Seq <= seq
}

// unfinished begins the name of a backup while it is written.
const unfinished = ".leaderd-unfinished-"

// sweep removes, as far as it may, what killed commands have left in a folder. What is younger than
// a day may belong to one that still runs.
func sweep(folder string) {
	entries, _ := os.ReadDir(folder)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), unfinished) {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > 24*time.Hour {
			_ = os.Remove(filepath.Join(folder, e.Name()))
		}
	}
}

// told says what a backup holds.
func told(g *registry.Registry, s summary) string {
	return fmt.Sprintf("cluster %s at revision %d, %d scopes, next fence %d, audit trail of %s", g.ClusterID(), g.Revision(), len(g.Scopes()), nextFence(g), s)
}

// A backup is gzip, whose checksum covers all of it: the state of a registry as a BytesValue, and
// then its audit records, each message behind its length.

// backupFormat is the comment in the header.
const backupFormat = "leadership registry, format 1"

// maxBackupMessage is more than the state can have, in bytes.
const maxBackupMessage = core.MaxSnapshotBytes + 16

// backup is a file that is read from its beginning to its end, once or more often. It stays the same
// when another backup takes its name meanwhile.
type backup struct {
	path     string
	file     *os.File
	messages *bufio.Reader
	taken    time.Time
	registry *registry.Registry
}

func openBackup(path string) (*backup, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	b := &backup{path: path, file: file}
	if err := b.begin(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return b, nil
}

// begin reads the registry anew; the audit records follow by page.
func (b *backup) begin() error {
	if _, err := b.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := b.readRegistry(); err != nil {
		return b.broken(err)
	}
	return nil
}

func (b *backup) readRegistry() error {
	unzipped, err := gzip.NewReader(b.file)
	if err != nil {
		return err
	}
	if unzipped.Comment != backupFormat {
		return fmt.Errorf("its format is %q, not %q", unzipped.Comment, backupFormat)
	}
	b.taken, b.messages = unzipped.ModTime, bufio.NewReader(unzipped)
	state := &wrapperspb.BytesValue{}
	if err := b.next(state); err != nil {
		return err
	}
	b.registry, err = registry.ReadSnapshot(state.Value, 0)
	return err
}

func (b *backup) next(m proto.Message) error {
	return protodelim.UnmarshalOptions{MaxSize: maxBackupMessage}.UnmarshalFrom(b.messages, m)
}

func (b *backup) broken(err error) error {
	return fmt.Errorf("%s is not a complete backup, so nothing was restored: %w; use another backup", b.path, err)
}

// page returns the next audit records.
func (b *backup) page(context.Context, uint64) (records []*core.Record, err error) {
	for len(records) < trailPage {
		r := &core.Record{}
		err := b.next(r)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, b.broken(err)
		}
		records = append(records, r)
	}
	return records, nil
}

// check reads the file to its end.
func (b *backup) check(ctx context.Context) (summary, error) {
	return (&trail{page: b.page, newest: b.registry.History().Records()}).each(ctx, func([]*core.Record) error { return nil })
}

// writeBackup writes a registry and its audit trail to a file, whole or not at all.
func writeBackup(ctx context.Context, path string, g *registry.Registry, t *trail) (s summary, err error) {
	state, err := registry.EncodeSnapshot(g.Snapshot())
	if err != nil {
		return s, err
	}
	err = disk.Stream(path, filepath.Join(filepath.Dir(path), unfinished+randomID()), 0o600, func(file io.Writer) (err error) {
		zipped := gzip.NewWriter(file)
		zipped.Comment, zipped.ModTime = backupFormat, time.Now()
		if _, err := protodelim.MarshalTo(zipped, wrapperspb.Bytes(state)); err != nil {
			return err
		}
		s, err = t.each(ctx, func(records []*core.Record) error {
			for _, r := range records {
				if _, err := protodelim.MarshalTo(zipped, r); err != nil {
					return err
				}
			}
			return nil
		})
		return errors.Join(err, zipped.Close())
	})
	return s, err
}

package backup

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
	"github.com/omnirelay/leadership/internal/system/disk"
)

// A backup is gzip, whose checksum covers all of it: the state of a registry as a BytesValue, and
// then its audit records, each message behind its length.

// backupFormat is the comment in the header.
const (
	formatPrefix = "leadership registry, format "
	backupFormat = formatPrefix + "1"
)

// termField starts the optional gzip extra field that holds the raft term of the last entry: two letters that name the
// field, and its length.
const termField = "LT\x08\x00"

var errNewerFormat = errors.New("a newer leaderd wrote this backup")

// File is a backup file that is read from its beginning to its end, once or more often. It stays the same
// when another backup takes its name meanwhile.
type File struct {
	path     string
	file     io.ReadSeekCloser
	messages *bufio.Reader
	taken    time.Time
	term     uint64 // see termField; 0: unknown
	Registry *registry.Registry
	staged   bool   // see [Stage]
	from     string // the cluster id that the backup must have; empty: the configured one
	cluster  string // replaces the cluster id of the backup; empty: it stays
}

// open opens a backup and reads its registry.
func open(path string) (*File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	b := &File{path: path, file: file}
	if err := b.begin(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return b, nil
}

// Close closes the file.
func (b *File) Close() { _ = b.file.Close() } // it was only read

// begin reads the registry anew; the audit records follow by page.
func (b *File) begin() error {
	if _, err := b.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return b.readRegistry(b.file)
}

// readRegistry reads a backup up to its audit records.
func (b *File) readRegistry(from io.Reader) error {
	if err := b.readHeader(from); errors.Is(err, errNewerFormat) {
		return fmt.Errorf("%s: %w; nothing was restored: use that leaderd", b.path, err)
	} else if err != nil {
		return b.broken(err)
	}
	state, err := b.readState()
	if err != nil {
		return b.broken(err)
	}
	decoded, err := registry.DecodeSnapshot(state)
	if err != nil {
		return b.broken(err)
	}
	if b.cluster != "" {
		decoded.ClusterId = b.cluster
	}
	if b.Registry, err = registry.Restore(decoded, 0); err != nil {
		return fmt.Errorf("%s is intact, but this leaderd cannot restore it: %w", b.path, err)
	}
	return nil
}

func (b *File) readHeader(from io.Reader) error {
	unzipped, err := gzip.NewReader(from)
	if err != nil {
		return err
	}
	if format, _ := strconv.Atoi(strings.TrimPrefix(unzipped.Comment, formatPrefix)); format > 1 {
		return fmt.Errorf("%w, in format %d", errNewerFormat, format)
	}
	if unzipped.Comment != backupFormat {
		return fmt.Errorf("its format is %q, not %q", unzipped.Comment, backupFormat)
	}
	if term, ok := bytes.CutPrefix(unzipped.Extra, []byte(termField)); ok && len(term) >= 8 {
		b.term = binary.LittleEndian.Uint64(term)
	}
	b.taken, b.messages = unzipped.ModTime, bufio.NewReader(unzipped)
	return nil
}

// readState reads the encoded snapshot that follows the header.
func (b *File) readState() ([]byte, error) {
	state := &wrapperspb.BytesValue{}
	if err := b.next(state, maxState); err != nil {
		return nil, err
	}
	if err := checkCounts(state.Value); err != nil {
		return nil, err
	}
	return state.Value, nil
}

func (b *File) next(m proto.Message, limit int64) error {
	return protodelim.UnmarshalOptions{MaxSize: limit}.UnmarshalFrom(b.messages, m)
}

func (b *File) broken(err error) error {
	return fmt.Errorf("%s is not a complete backup, so nothing was restored: %w; use another backup", b.path, err)
}

// page returns the next audit records.
func (b *File) page(context.Context, uint64) (records []*core.Record, err error) {
	for len(records) < auditchain.PageSize {
		r := &core.Record{}
		err := b.next(r, maxRecord)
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
func (b *File) check(ctx context.Context) (auditchain.Summary, error) {
	return (&auditchain.Trail{Page: b.page, Newest: b.Registry.History().Records()}).Each(ctx, func([]*core.Record) error { return nil })
}

// writeBackup writes a registry and its audit trail to a file, whole or not at all. It calls finish before
// the file gets its name.
func writeBackup(ctx context.Context, path string, log *StoredLog, t *auditchain.Trail, finish func() error) (s auditchain.Summary, err error) {
	err = disk.Stream(path, filepath.Join(filepath.Dir(path), unfinished+randomID()), 0o600, func(file io.Writer) (err error) {
		s, err = encodeBackup(ctx, file, log, t)
		return errors.Join(err, finish())
	})
	return s, err
}

// encodeBackup writes a registry and its audit trail. After an error it omits the checksum that ends a backup.
func encodeBackup(ctx context.Context, to io.Writer, log *StoredLog, t *auditchain.Trail) (s auditchain.Summary, err error) {
	state, err := registry.EncodeSnapshot(log.Registry.Snapshot())
	if err != nil {
		return s, err
	}
	zipped := gzip.NewWriter(to)
	zipped.Comment, zipped.ModTime = backupFormat, time.Now()
	if log.term != 0 {
		zipped.Extra = binary.LittleEndian.AppendUint64([]byte(termField), log.term)
	}
	if _, err := protodelim.MarshalTo(zipped, wrapperspb.Bytes(state)); err != nil {
		return s, err
	}
	s, err = t.Each(ctx, func(records []*core.Record) error {
		for _, r := range records {
			if _, err := protodelim.MarshalTo(zipped, r); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return s, err
	}
	return s, zipped.Close()
}

package archive

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/internal/storage/auditchain"
)

// bufferBytes spares the place the many small writes of the compressor.
const bufferBytes = 256 << 10

// source is a registry at one moment.
type source struct {
	history
	record       auditRecord // for the receipt
	scopes, jobs int
	encode       func(context.Context, io.Writer) (auditchain.Summary, error)
}

// run is one run of the backup job.
type run struct {
	place   place
	cluster string
	keep    int
	now     func() time.Time
	read    func(ctx context.Context, use func(source) error) error
	verify  func(context.Context, io.Reader) (auditchain.Summary, error)
	missing func() // is called if the place lacks the registry's last backup
}

// take prunes, stores a backup, reads it back, writes its receipt and prunes again. It returns a line for the log. Its errors
// name the cause first, because the registry keeps only their beginning.
func (r *run) take(ctx context.Context) (report string, err error) {
	defer func() { err = causeFirst(err) }()
	// The listing comes first, so that the registry is at least as new as every backup in it.
	entries, _, err := readCatalog(ctx, r.place, r.cluster)
	if err != nil {
		return "", err
	}
	var e *entry
	var own []string
	var pruned int
	var written auditchain.Summary
	err = r.read(ctx, func(s source) (err error) {
		if s.missesLastBackup(entries) {
			r.missing()
		}
		var previous *entry
		if own, previous, err = s.ownSeries(ctx, entries); err != nil {
			return err
		}
		pruned, _ = remove(ctx, r.place, expired(entries, own, r.keep)) // the backup matters more, and the second pruning reports it
		switch {
		case previous == nil:
			e = r.newEntry(entries, own[0], 1)
		case previous.receipt.Run == s.retried: // or a place that refuses deletions would get a file for every attempt
			e, previous.receipt.Run, previous.receipt.Record = previous, s.current, s.record
			return nil
		default:
			e = r.newEntry(entries, previous.series, previous.number+1)
		}
		written, err = r.store(ctx, s, e)
		return err
	})
	if err != nil {
		return "", err
	}
	if isNew := e.files == nil; isNew {
		if err := r.readBack(ctx, e, written); err != nil {
			return "", fmt.Errorf("the stored backup failed its check: %w (%s)", err, e.name)
		}
	}
	if err := e.writeReceipt(ctx, r.place); err != nil {
		return "", err
	}
	if entries, _, err = readCatalog(ctx, r.place, r.cluster); err == nil {
		var more int
		more, err = remove(ctx, r.place, expired(entries, own, r.keep))
		pruned += more
	}
	if err != nil {
		return "", fmt.Errorf("the backup is stored, but pruning failed: %w", err)
	}
	return fmt.Sprintf("%s: %s, %d scopes, %d audit records, %d missing; pruned %d", e.name, formatSize(e.size), e.receipt.Scopes, e.receipt.Records, e.receipt.Missing, pruned), nil
}

// causeFirst repeats the operating system's reason in front of an error, which has it after a path of any length.
func causeFirst(err error) error {
	if reason, found := errors.AsType[syscall.Errno](err); found {
		return fmt.Errorf("%s: %w", reason.Error(), err)
	}
	return err
}

// newEntry names a backup so that it follows the earlier attempts at its number, whatever their nodes' clocks said. It adds whole
// minutes, so that runs that overlap still get different names.
func (r *run) newEntry(entries []*entry, series string, number int) *entry {
	taken := r.now().Truncate(time.Second)
	for _, e := range entries {
		if e.series == series && e.number == number && !e.taken.Before(taken) {
			taken = taken.Add(e.taken.Sub(taken).Truncate(time.Minute)).Add(time.Minute)
		}
	}
	name := fmt.Sprintf("%s-%s-%s-%d.backup", r.cluster, taken.UTC().Format(timeLayout), series, number)
	return &entry{name: name, taken: taken, series: series, number: number}
}

// store writes a backup, and prepares its receipt.
func (r *run) store(ctx context.Context, s source, e *entry) (written auditchain.Summary, _ error) {
	reader, writer := io.Pipe()
	encoded := make(chan error, 1)
	go func() {
		var err error
		buffered := bufio.NewWriterSize(writer, bufferBytes)
		if written, err = s.encode(ctx, buffered); err == nil {
			err = buffered.Flush()
		}
		_ = writer.CloseWithError(flatten(err)) // it returns nil
		encoded <- err
	}()
	content := &countingReader{Reader: reader}
	stored := r.place.Put(ctx, e.name, content)
	_ = reader.Close() // it returns nil
	if err := <-encoded; err != nil && !errors.Is(err, io.ErrClosedPipe) {
		return written, fmt.Errorf("cannot read the registry: %w", err)
	}
	if stored != nil {
		return written, fmt.Errorf("cannot store the backup: %w", stored)
	}
	e.size = content.bytes
	e.receipt = &receipt{
		Run: s.current, JumpedTo: s.jumpedTo, Record: s.record, Bytes: e.size, Scopes: s.scopes, Jobs: s.jobs,
		Records: written.Last - written.First + 1 - written.Missing, Missing: written.Missing,
	}
	return written, nil
}

// flatten hides what an error wraps, so that no reader can take it for the end of a stream.
func flatten(err error) error {
	if err == nil {
		return nil
	}
	return errors.New("the backup is incomplete: " + err.Error())
}

func (r *run) readBack(ctx context.Context, e *entry, written auditchain.Summary) error {
	file, err := r.place.Open(ctx, e.name)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read
	content := &countingReader{Reader: file}
	found, err := r.verify(ctx, content)
	if err == nil && (content.bytes != e.size || found.Missing != written.Missing || !bytes.Equal(found.Hash, written.Hash)) {
		return errors.New("it differs from what was written")
	}
	return err
}

type countingReader struct {
	io.Reader
	bytes int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.bytes += int64(n)
	return n, err
}

package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

const (
	receiptSuffix = ".json"
	partSuffix    = ".part-" // and a random tag, while a file in a directory is written
	timeLayout    = "20060102T150405Z"

	maxFiles        = 100_000
	maxReceiptBytes = 4 << 10
	parallelReads   = 8
)

// fileName matches the files of a backup. Its groups are the backup's name, its four parts, and the file's suffix.
var fileName = lazy.Regexp(`^((.+)-(\d{8}T\d{6}Z)-([0-9a-f]{8})-([1-9]\d{0,8})\.backup)((?:\.json)?(?:\.part-[0-9a-f]{8})?)$`)

// entry is one backup in a place, or what is left of one.
type entry struct {
	name   string
	taken  time.Time // by the clock of the node that took it, so only for people
	series string
	number int

	size    int64    // 0 if the backup itself is missing
	files   []string // all that exist
	receipt *receipt // nil unless the backup was verified, and still has the same size
	// unreadable says why a receipt that exists cannot be read. Such a backup neither counts nor is pruned.
	unreadable error
}

// receipt says that a backup was verified, and what it holds.
type receipt struct {
	Run      runID       `json:"run"`
	JumpedTo uint64      `json:"jumpedTo"`    // the registry's latest fence jump; a restore makes one
	Record   auditRecord `json:"auditRecord"` // from the time of the run; zero in the receipts of release 1.1
	Bytes    int64       `json:"bytes"`
	Scopes   int         `json:"scopes"`
	Jobs     int         `json:"jobs"`
	Records  uint64      `json:"records"` // of the audit trail
	Missing  uint64      `json:"missingRecords"`
}

// runID identifies a run of the backup job among those of all clusters. The fence alone does not, because some
// clusters count their fences from 1.
type runID struct {
	Fence     uint64 `json:"fence"`
	StartedNs int64  `json:"startedNs"`
}

// auditRecord identifies a record of an audit trail, and through its hash all records before it.
type auditRecord struct {
	Seq  uint64 `json:"seq"`
	Hash []byte `json:"hash"`
}

func randomTag() string {
	var tag [4]byte
	_, _ = rand.Read(tag[:]) // it never fails
	return hex.EncodeToString(tag[:])
}

// readCatalog returns the backups that bear a cluster's id, by series and then oldest first. It also counts the other files.
func readCatalog(ctx context.Context, p place, cluster string) (entries []*entry, others int, err error) {
	byName, files := map[string]*entry{}, 0
	err = p.List(ctx, func(name string, size int64) error {
		if files++; files > maxFiles {
			return fmt.Errorf("it holds more than %d files; use a directory or prefix for backups alone", maxFiles)
		}
		m := fileName().FindStringSubmatch(name)
		if m == nil || m[2] != cluster {
			others++
			return nil
		}
		e := cmp.Or(byName[m[1]], &entry{name: m[1], series: m[4]})
		e.taken, _ = time.Parse(timeLayout, m[3]) // an impossible date shows as the year 1
		e.number, _ = strconv.Atoi(m[5])          // the pattern has checked it
		if byName[e.name], e.files = e, append(e.files, name); m[6] == "" {
			e.size = size
		}
		return nil
	})
	if err != nil {
		return nil, 0, fmt.Errorf("cannot list the backups: %w", err)
	}
	entries = slices.SortedFunc(maps.Values(byName), func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.series, b.series), cmp.Compare(a.number, b.number), cmp.Compare(a.name, b.name))
	})
	var group errgroup.Group
	group.SetLimit(parallelReads)
	for _, e := range entries {
		if e.size > 0 && slices.Contains(e.files, e.name+receiptSuffix) {
			group.Go(func() error { e.unreadable = e.readReceipt(ctx, p); return ctx.Err() })
		}
	}
	return entries, others, group.Wait()
}

// bySeries groups entries, and keeps their order.
func bySeries(entries []*entry) map[string][]*entry {
	series := map[string][]*entry{}
	for _, e := range entries {
		series[e.series] = append(series[e.series], e)
	}
	return series
}

// readReceipt ignores the receipt of a backup that has changed its size.
func (e *entry) readReceipt(ctx context.Context, p place) error {
	file, err := p.Open(ctx, e.name+receiptSuffix)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read
	r := new(receipt)
	if err = json.NewDecoder(io.LimitReader(file, maxReceiptBytes)).Decode(r); err == nil && r.Bytes == e.size {
		e.receipt = r
	}
	return err
}

func (e *entry) writeReceipt(ctx context.Context, p place) error {
	text, err := json.Marshal(e.receipt)
	if err == nil {
		err = p.Put(ctx, e.name+receiptSuffix, bytes.NewReader(append(text, '\n')))
	}
	if err != nil {
		return fmt.Errorf("cannot store the backup's receipt: %w", err)
	}
	return nil
}

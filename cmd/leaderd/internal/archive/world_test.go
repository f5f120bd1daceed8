package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/internal/storage/auditchain"
)

// memory is a [place] in which a test can watch and disturb one run.
type memory struct {
	files map[string][]byte
	// before may fail a call. It is not called for reads of receipts, whose order is random.
	before func(verb, name string) error
	// corrupt may change a backup while it is stored.
	corrupt func([]byte) []byte
	removed func(name string)
	// unreadable may refuse the read of a receipt.
	unreadable func(name string) bool
	// room limits the number of backups, whole or partial. 0 means no limit.
	room int
	mu   sync.Mutex
}

func (m *memory) call(verb, name string) error {
	if m.before == nil {
		return nil
	}
	return m.before(verb, name)
}

func (m *memory) List(_ context.Context, visit func(string, int64) error) error {
	err := m.call("list", "")
	for name, content := range m.files {
		err = errors.Join(err, visit(name, int64(len(content))))
	}
	return err
}

func (m *memory) Put(_ context.Context, name string, from io.Reader) error {
	content, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	if m.room > 0 && !strings.HasSuffix(name, receiptSuffix) && m.used() >= m.room {
		return syscall.ENOSPC
	}
	if err := m.call("create", name); err != nil {
		return err
	}
	part := name + partSuffix + "00000000"
	m.files[part] = content[:len(content)/2]
	if err := m.call("put", name); err != nil {
		return err
	}
	if m.files[part] == nil {
		return fs.ErrNotExist
	}
	delete(m.files, part)
	if m.corrupt != nil && !strings.HasSuffix(name, receiptSuffix) {
		content = m.corrupt(content)
	}
	m.files[name] = content
	return nil
}

func (m *memory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !strings.HasSuffix(name, receiptSuffix) {
		if err := m.call("open", name); err != nil {
			return nil, err
		}
	} else if m.unreadable != nil && m.unreadable(name) {
		return nil, fs.ErrPermission
	}
	content, ok := m.files[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(content)), nil
}

func (m *memory) Remove(_ context.Context, name string) error {
	if err := m.call("remove", name); err != nil {
		return err
	}
	if _, exists := m.files[name]; exists && m.removed != nil {
		m.removed(name)
	}
	delete(m.files, name)
	return nil
}

func (*memory) Close() error { return nil }

// used counts the backups, whole or partial.
func (m *memory) used() (n int) {
	for name := range m.files {
		if !strings.Contains(name, receiptSuffix) {
			n++
		}
	}
	return n
}

// backups returns the names of the files that are backups.
func (m *memory) backups() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.files)), func(name string) bool { return !strings.HasSuffix(name, ".backup") })
}

// cluster keeps the history of the backup job as a registry does.
type cluster struct {
	history
	succeeded bool    // the current run has
	runs      []runID // all since the latest fence jump
	trail     []runID // the runs that the audit trail still has
}

// begin begins a run. All clusters count their fences from 1, until they jump.
func (c *cluster) begin(startedNs int64, samePeriod bool) {
	switch c.retried = (runID{}); {
	case c.succeeded:
		c.success = c.current
	case samePeriod:
		c.retried = c.current
	}
	c.current, c.succeeded = runID{max(c.current.Fence+1, c.jumpedTo), startedNs}, false
	c.runs, c.trail = append(slices.Clone(c.runs), c.current), append(slices.Clone(c.trail), c.current)
}

func recordOf(r runID) auditRecord {
	return auditRecord{r.Fence, []byte(time.Duration(r.StartedNs).String())}
}

// newRun returns the run that c has begun, whose backup is its audit trail's summary in JSON.
func newRun(p place, c cluster, keep int, now time.Time, gaps bool) *run {
	summary := auditchain.Summary{First: 1, Last: 9, Hash: []byte(time.Duration(c.current.StartedNs).String())}
	if gaps {
		summary.Missing = 1
	}
	encode := func(_ context.Context, to io.Writer) (auditchain.Summary, error) {
		return summary, json.NewEncoder(to).Encode(summary)
	}
	c.hasRecord = func(_ context.Context, want auditRecord) (bool, error) {
		return slices.ContainsFunc(c.trail, func(r runID) bool { return reflect.DeepEqual(recordOf(r), want) }), nil
	}
	return &run{
		place: p, cluster: "mesh", keep: keep, now: func() time.Time { return now }, missing: func() {},
		read: func(_ context.Context, use func(source) error) error {
			return use(source{history: c.history, record: recordOf(c.current), encode: encode})
		},
		verify: func(_ context.Context, from io.Reader) (s auditchain.Summary, _ error) {
			text, err := io.ReadAll(from)
			return s, errors.Join(err, json.Unmarshal(text, &s))
		},
	}
}

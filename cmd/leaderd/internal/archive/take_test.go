package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
)

// succeed does n runs of a cluster.
func succeed(t *testing.T, p place, c *cluster, keep, n int) {
	t.Helper()
	for range n {
		c.begin(c.current.StartedNs+1, false)
		if _, err := newRun(p, *c, keep, time.Unix(c.current.StartedNs, 0), false).take(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.succeeded = true
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestAFailedBackupDoesNotCount(t *testing.T) {
	for want, disturb := range map[string]func(*memory, *run){
		"the stored backup failed its check: unexpected end": func(p *memory, _ *run) { p.corrupt = func(b []byte) []byte { return b[:9] } },
		"it differs from what was written":                   func(p *memory, _ *run) { p.corrupt = func([]byte) []byte { return []byte("{}") } },
		"cannot read the registry: EOF": func(_ *memory, r *run) {
			read := r.read
			r.read = func(ctx context.Context, use func(source) error) error {
				return read(ctx, func(s source) error {
					s.encode = func(context.Context, io.Writer) (auditchain.Summary, error) { return auditchain.Summary{}, io.EOF }
					return use(s)
				})
			}
		},
	} {
		p, c := &memory{files: map[string][]byte{}}, &cluster{}
		succeed(t, p, c, 1, 1)
		good := p.backups()[0]
		c.begin(9, false)
		r := newRun(p, *c, 1, time.Now(), false)
		disturb(p, r)
		_, err := r.take(t.Context())
		if wantError(t, err, want); len(p.files)-p.used() != 1 || p.files[good] == nil || p.files[good+receiptSuffix] == nil {
			t.Errorf("%s: the place holds %v", want, p.backups())
		}
	}
}

func TestRetriesAfterRefusedDeletionsStoreNothingMore(t *testing.T) {
	p, c := &memory{files: map[string][]byte{}}, &cluster{}
	succeed(t, p, c, 1, 1)
	p.before = func(verb, _ string) error {
		if verb == "remove" {
			return errors.New("denied")
		}
		return nil
	}
	for attempt := range int64(4) {
		c.begin(10+attempt, attempt > 0)
		_, err := newRun(p, *c, 1, time.Unix(10+attempt, 0), false).take(t.Context())
		wantError(t, err, "the backup is stored, but pruning failed: denied")
	}
	if len(p.backups()) != 2 {
		t.Errorf("the place holds %v", p.backups())
	}
	p.before = nil
	if succeed(t, p, c, 1, 1); len(p.backups()) != 1 {
		t.Errorf("once it may delete, the place holds %v", p.backups())
	}
}

// attempt does one run of a cluster, and reports whether it missed the last backup.
func attempt(t *testing.T, p place, c *cluster, keep int) (missed bool, err error) {
	c.begin(c.current.StartedNs+1, false)
	r := newRun(p, *c, keep, time.Unix(c.current.StartedNs, 0), false)
	r.missing = func() { missed = true }
	_, err = r.take(t.Context())
	c.succeeded = err == nil
	return missed, err
}

func TestNodesThatDoNotShareThePlaceSaySoAndDoNotFillIt(t *testing.T) {
	a, b, c := &memory{files: map[string][]byte{}}, &memory{files: map[string][]byte{}}, &cluster{}
	places := []*memory{a, a, b, a, b, b, a, b, a, b}
	for i, p := range places {
		if missed, err := attempt(t, p, c, 2); err != nil || missed != (i > 0 && p != places[i-1]) {
			t.Errorf("run %d: %v; it missed the last backup: %t", i, err, missed)
		}
	}
	if len(a.backups()) != 2 || len(b.backups()) != 2 {
		t.Errorf("the places hold %v and %v", a.backups(), b.backups())
	}
}

func TestTheLastBackupIsNotMissedWithoutReason(t *testing.T) {
	for name, disturb := range map[string]func(*memory, *cluster){
		"its receipt is unreadable": func(p *memory, _ *cluster) { p.unreadable = func(string) bool { return true } },
		"a restore came after it":   func(p *memory, c *cluster) { clear(p.files); c.jumpedTo = 100 },
		"a run whose result was lost has pruned it": func(p *memory, c *cluster) {
			succeed(t, p, c, 1, 1)
			c.succeeded = false
		},
	} {
		p, c := &memory{files: map[string][]byte{}}, &cluster{}
		succeed(t, p, c, 1, 2)
		disturb(p, c)
		if missed, err := attempt(t, p, c, 1); missed || err != nil {
			t.Errorf("%s: %v; it was missed: %t", name, err, missed)
		}
	}
}

// The receipts of release 1.1 have no audit record either.
func TestASeriesGoesOnWithoutTheAuditTrail(t *testing.T) {
	p, c := &memory{files: map[string][]byte{}}, &cluster{}
	for range 4 {
		c.trail = nil
		succeed(t, p, c, 2, 1)
	}
	if names := p.backups(); len(names) != 2 || !strings.HasSuffix(names[1], "-4.backup") {
		t.Errorf("the place holds %v", names)
	}
}

// An operator may copy backups back without their receipts, and all clusters of release 1.0 have the same origin.
func TestAnotherClustersBackupsWithoutReceiptsAreSpared(t *testing.T) {
	p := &memory{files: map[string][]byte{}}
	succeed(t, p, &cluster{}, 2, 2)
	maps.DeleteFunc(p.files, func(name string, _ []byte) bool { return strings.HasSuffix(name, receiptSuffix) })
	old := p.backups()
	if succeed(t, p, &cluster{history: history{current: runID{StartedNs: 20}}}, 1, 4); len(p.backups()) != 3 || !slices.Equal(p.backups()[:2], old) {
		t.Errorf("the place held %v, and holds %v", old, p.backups())
	}
}

func TestADamagedReceiptIsListedAndSpared(t *testing.T) {
	dir, c := t.TempDir(), &cluster{}
	succeed(t, directory(dir), c, 2, 2)
	first, _ := filepath.Glob(filepath.Join(dir, "*-1.backup.json"))
	if err := os.Truncate(first[0], 9); err != nil {
		t.Fatal(err)
	}
	succeed(t, directory(dir), c, 2, 3)
	var out bytes.Buffer
	want := regexp.MustCompile(`^NAME.*\n\S+-1.backup .* not verified; not pruned while its .json file is unreadable: unexpected EOF\n\S+-4.backup .* 9 *\n\S+-5.backup .* 9 *\n$`)
	if err := List(t.Context(), &out, &config.Config{ClusterID: "mesh", Backup: config.Backup{Directory: dir}}); err != nil || !want.Match(out.Bytes()) {
		t.Errorf("%v\n%s", err, &out)
	}
}

// The numbers pass 9, where an order by name would prune the newest.
func TestADirectoryIsPrunedAndListed(t *testing.T) {
	dir := t.TempDir()
	c := &config.Config{ClusterID: "mesh", Backup: config.Backup{Directory: dir}}
	wantError(t, List(t.Context(), io.Discard, c), "holds no backup of cluster mesh")
	old := &cluster{}
	succeed(t, directory(dir), old, 2, 1)
	first, _ := filepath.Glob(filepath.Join(dir, "*.backup"))
	if err := os.WriteFile(first[0]+partSuffix+randomTag(), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	succeed(t, directory(dir), old, 2, 9)
	succeed(t, directory(dir), &cluster{history: history{current: runID{StartedNs: 20}}}, 2, 1)
	ninth, _ := filepath.Glob(filepath.Join(dir, "*-9.backup"))
	if files, _ := os.ReadDir(dir); len(files) != 6 || len(ninth) != 1 || os.Truncate(ninth[0], 1) != nil {
		t.Fatalf("the directory holds %v", files)
	}
	var out bytes.Buffer
	want := regexp.MustCompile(`^NAME +TAKEN +SIZE +SCOPES +JOBS +RECORDS +NOTE\n` +
		`mesh-19700101T000009Z-\w{8}-9.backup +1970-01-01T00:00:09Z +0.0KiB +- +- +- +not verified\n` +
		`\S+-10.backup +\S+ +0.1KiB +0 +0 +9 *\n` +
		`\S+-1.backup .* another series.*\n$`)
	if err := List(t.Context(), &out, c); err != nil || !want.Match(out.Bytes()) {
		t.Errorf("%v\n%s", err, &out)
	}
	for name, want := range map[string]string{"latest": "holds no backup named", "": "is not the name", "../x": "is not the name", "x.backup.json": "without .json", filepath.Base(ninth[0]): "is not a complete backup"} {
		wantError(t, Restore(t.Context(), io.Discard, []*config.Config{c}, name, 0), want)
	}
}

// fullDisk refuses every write, as a directory with a long name does when it has no space.
type fullDisk struct{ place }

func (fullDisk) Put(_ context.Context, name string, _ io.Reader) error {
	return &os.PathError{Op: "write", Path: strings.Repeat("/long", 30) + name, Err: syscall.ENOSPC}
}

func TestTheRegistryKeepsTheCauseOfAFailure(t *testing.T) {
	_, err := newRun(fullDisk{directory(t.TempDir())}, cluster{}, 1, time.Now(), false).take(t.Context())
	if err == nil || !strings.Contains(core.RunError(err.Error()), syscall.ENOSPC.Error()) {
		t.Errorf("the beginning of the error lacks the cause: %v", err)
	}
}

func TestAMissingDirectoryIsNotCreated(t *testing.T) {
	_, err := newRun(directory(filepath.Join(t.TempDir(), "mount")), cluster{}, 1, time.Now(), false).take(t.Context())
	wantError(t, err, "does not exist; create or mount it")
}

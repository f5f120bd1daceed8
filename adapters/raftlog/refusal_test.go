package raftlog

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/storage/logframe"
)

// A log in which nothing stands is taken over by a node with another name, once.
func TestAnEmptyLogChangesItsOwner(t *testing.T) {
	o := Options{Dir: t.TempDir(), ClusterID: "mesh", NodeID: 1, Store: storeRaft}
	for _, id := range []core.NodeID{1, 2, 2} {
		o.NodeID = id
		l, _, err := Open(o)
		if err != nil {
			t.Fatalf("node %d: %v", id, err)
		}
		if id == 2 {
			err = l.Persist(log.Batch{HardState: &raftpb.HardState{Term: proto.Uint64(1)}})
		}
		if err := errors.Join(err, l.Close()); err != nil {
			t.Fatal(err)
		}
	}
	o.NodeID = 1
	if _, _, err := Open(o); !says(err, "it belongs to node 2") {
		t.Errorf("a log with a term was opened by another node: %v", err)
	}
}

var rewrite = flag.Bool("rewrite", false, "rewrite testdata with what was seen")

func says(err error, words string) bool { return err != nil && strings.Contains(err.Error(), words) }

type refusalCase struct {
	name  string
	spoil func(dir string)
	alter func(*Options)
}

// Each case spoils a directory that holds a log of thirty steps: a snapshot at 21, two segments, ten records.
func TestRefusals(t *testing.T) {
	compareRefusals(t, "testdata/refusals.txt", options, func(dir string) { writeStory(t, dir, 30) }, []refusalCase{
		{"another cluster", nil, func(o *Options) { o.ClusterID = "mesh.other" }},
		{"another node", nil, func(o *Options) { o.NodeID = 3 }},
		{"a raft log for another store", nil, func(o *Options) { o.Store = "postgres" }},
		{"newer schema", func(dir string) {
			overwrite(t, dir, stateName, logframe.State.Seal(append(make([]byte, logframe.HeaderBytes), "laid out in a way not known here"...), schema+1))
		}, nil},
		{"a folder of another program", func(dir string) { remove(t, dir, lockName); removeState(t, dir) }, nil},
		{"a text file in its place", func(dir string) {
			remove(t, dir, lockName)
			remove(t, dir, folderName)
			overwrite(t, dir, "", []byte("nodes:\n- a\n"))
		}, nil},
		{"the log gone", func(dir string) { remove(t, dir, folderName) }, nil},
		{"the log gone after an import", func(dir string) {
			remove(t, dir)
			must(t, os.Mkdir(dir, dirMode), os.WriteFile(filepath.Join(dir, format1Name+importedSuffix), nil, fileMode))
		}, nil},
		{"both copies of the state gone", func(dir string) { removeState(t, dir) }, nil},
		{"both copies of the state damaged", func(dir string) { flip(t, dir, stateName, 30); flip(t, dir, stateCopyName, 30) }, nil},
		{"a damaged entry that release 0.2 wrote last", func(dir string) {
			restore(t, dir, format2Files(t))
			flip(t, dir, segmentName(1), 100)
		}, nil},
		{"a second opener", func(dir string) {
			l := mustOpen(t, dir)
			t.Cleanup(func() { mustClose(t, l) })
		}, nil},
		{"a file for a directory", func(dir string) {
			if err := errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}, nil},
	})
}

// compareRefusals holds the message of every case against a file; -rewrite renews it.
func compareRefusals(t *testing.T, path string, options func(dir string) Options, write func(dir string), cases []refusalCase) {
	base := memoryDir(t)
	var seen strings.Builder
	for i, c := range cases {
		dir := filepath.Join(base, strconv.Itoa(i))
		write(dir)
		o := options(dir)
		if c.alter != nil {
			c.alter(&o)
		}
		if c.spoil != nil {
			c.spoil(dir)
		}
		l, _, err := Open(o)
		if err == nil {
			mustClose(t, l)
			t.Errorf("%s: opened", c.name)
			continue
		}
		if errors.Is(err, log.ErrNeedsOperator) {
			c.name += " (needs an operator)"
		}
		text := strings.NewReplacer(dir, "DIR", replaceRemedy, "REPLACE", markRemedy, "REMEDY").Replace(err.Error())
		fmt.Fprintf(&seen, "%s\n  %s\n", c.name, regexp.MustCompile(`process \d+`).ReplaceAllString(text, "process PID"))
	}
	compareFile(t, path, seen.String())
}

func compareFile(t *testing.T, path, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs (-rewrite renews it); got\n%s", path, got)
	}
}

// What the operating system refuses is no damage, and must not be treated as one.
func TestSystemErrorsAreNotDamage(t *testing.T) {
	for errno, remedy := range map[syscall.Errno]string{
		syscall.EACCES: "give the user that runs this node", syscall.EROFS: "give the user that runs this node",
		syscall.ENOSPC: "free disk space", syscall.EMFILE: "check the disk",
	} {
		if err := explain(options("DIR"), &fs.PathError{Op: "open", Path: "DIR/log/state", Err: errno}); !says(err, remedy) {
			t.Errorf("%v: %v, want %q", errno, err, remedy)
		}
	}
}

// A refused directory is left as it is, also what a start would clear away.
func TestRefusalChangesNothing(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	overwrite(t, dir, segmentName(1), append(files(t, dir)[segmentName(1)], "half a frame"...))
	overwrite(t, dir, snapshotName(9), []byte("half a snapshot"))
	before, o := files(t, dir), options(dir)
	o.NodeID = 9
	if _, _, err := Open(o); err == nil {
		t.Fatal("opened as another node")
	}
	if !maps.EqualFunc(before, files(t, dir), slices.Equal) {
		t.Error("the files changed")
	}
	l, boot, err := Open(options(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	if d := difference(boot, storyTwin(10).boot()); d != "" {
		t.Error(d)
	}
}

// A crash while a log is created leaves a directory that is still new.
func TestAHalfCreatedLogIsNone(t *testing.T) {
	dir := memoryDir(t)
	if err := errors.Join(os.Mkdir(filepath.Join(dir, newName), 0o700), os.WriteFile(filepath.Join(dir, newName, stateName), content(1, 9000), 0o600)); err != nil {
		t.Fatal(err)
	}
	l, boot, err := Open(options(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	if boot.HardState != nil || boot.Entries != nil || l.LastSession() != 0 {
		t.Errorf("a new log holds %+v", boot)
	}
	if _, err := os.Stat(filepath.Join(dir, newName)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s is left over: %v", newName, err)
	}
}

func TestNewDirectoryIsPrivate(t *testing.T) {
	dir := filepath.Join(memoryDir(t), "a", "b")
	writeStory(t, dir, 30)
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// Data of release 0.1 is neither empty nor damaged, whether or not its lock file is there.
func TestFormat1IsRefusedByName(t *testing.T) {
	for _, names := range [][]string{{format1Name}, {lockName, format1Name}, {format1Name + importingSuffix}} {
		dir := memoryDir(t)
		for _, name := range names {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte("77\n"), fileMode))
		}
		_, _, raftErr := Open(options(dir))
		_, _, markErr := Open(markOptions(dir))
		_, _, readErr := Read(options(dir))
		_, existsErr := Exists(dir)
		for _, err := range []error{raftErr, markErr, readErr, existsErr} {
			if !says(err, "data of release 0.1") || !says(err, "leaderd import --config FILE") || says(err, "damaged") {
				t.Errorf("%v: %v", names, err)
			}
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) != len(names) {
			t.Errorf("%v: the directory now holds %v, %v", names, left, err)
		}
	}
}

func removeState(t *testing.T, dir string) {
	t.Helper()
	remove(t, dir, folderName, stateName)
	remove(t, dir, folderName, stateCopyName)
}

// overwrite writes a file of the log in a data directory.
func overwrite(t testing.TB, dir, name string, data []byte) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, folderName, name), data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func flip(t *testing.T, dir, name string, at int) {
	t.Helper()
	data := files(t, dir)[name]
	overwrite(t, dir, name, changed(data, at, data[at]^1))
}

func remove(t *testing.T, path ...string) {
	t.Helper()
	if err := os.RemoveAll(filepath.Join(path...)); err != nil {
		t.Fatal(err)
	}
}

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/core/registry"
)

// simulations are the runs of a release's simulator whose logs are tried: log, scenario and seed.
var simulations = []string{
	"raft default 1", "cas default 2", "direct default 3", "raft everything 1", "raft node-churn 1", "raft jobs 1",
	"cas store-lost-writes 1", "raft coordinators 1", "raft many-shards 1", "raft bad-releases 1",
}

// recorder adds logs to those of a release. The working tree chooses the entries, and the release says what they cause.
type recorder struct {
	dir          string
	first, seeds uint64
	quick        bool
}

// runTapped runs a program with a tapped registry, and returns the file with its entries.
func (r *recorder) runTapped(name, program string, args ...string) (string, error) {
	path := filepath.Join(r.dir, name+".tap")
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		return "", err
	}
	return path, execute([]string{"LEADERSHIP_TAP=" + path}, program, args...)
}

// tapTests uses the tests of the working tree, because they also reach the rules that came after a release.
func (r *recorder) tapTests() (string, error) {
	overlay, err := tap(".", filepath.Join(r.dir, "tap"))
	if err != nil {
		return "", err
	}
	return r.runTapped("tests", "go", "test", overlay, "-vet=off", "-short", "-count=1", "-p=1", "-parallel=1", "-skip=Recorded|^Fuzz", "./core/registry/...")
}

func (r *recorder) record(release recorded.Release) error {
	var taps []string
	if !r.quick {
		path, err := r.tapTests()
		if err != nil {
			return err
		}
		taps = []string{path}
	}
	program, err := r.build(release)
	if err != nil {
		return err
	}
	for i := 0; i < len(simulations) && !r.quick; i++ {
		args := strings.Fields("simulate " + simulations[i])
		path, err := r.runTapped(release.Version+"-"+strings.Join(args, "-"), program, args...)
		if err != nil {
			return err
		}
		taps = append(taps, path)
	}
	chosen := filepath.Join(r.dir, "chosen.gob.gz")
	args := []string{fmt.Sprint("-protocol=", release.Protocol), fmt.Sprint("-first=", r.first), fmt.Sprint("-seeds=", r.seeds), "choose", chosen}
	if err := worker(r.dir, append(args, taps...)...); err != nil {
		return err
	}
	if err := execute(nil, program, "record", chosen); err != nil {
		return err
	}
	return appendLogs(recorded.Path(".", release.Protocol), chosen)
}

// build compiles ci/protocols/release in the source of a release, and returns the program.
func (r *recorder) build(release recorded.Release) (string, error) {
	tree, err := os.MkdirTemp("", "protocols")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(tree)
	const extract = `git archive "$1" | tar -x -C "$2" --exclude ci/protocols`
	if err := execute(nil, "bash", "-o", "pipefail", "-c", extract, "extract", release.Commit, tree); err != nil {
		return "", fmt.Errorf("%w; recording needs the full git history", err)
	}
	if err := os.CopyFS(filepath.Join(tree, "ci/protocols"), os.DirFS("ci/protocols")); err != nil {
		return "", err
	}
	overlay, err := tap(tree, filepath.Join(r.dir, "tap"))
	if err != nil {
		return "", err
	}
	program := filepath.Join(r.dir, "release-"+release.Version)
	return program, execute(nil, "go", "-C", tree, "build", "-trimpath", overlay, "-o", program, "./ci/protocols/release")
}

// appendLogs adds the logs of one file to another. It also keeps those that the working tree fails to replay, and returns the failures.
func appendLogs(to, from string) error {
	added, err := recorded.Read(from)
	if err != nil || len(added) == 0 {
		return err
	}
	logs, err := recorded.Read(to)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err = recorded.Write(to, append(logs, added...))
	for _, l := range added {
		err = errors.Join(err, l.Replay(func([]*registry.Outcome) {}))
	}
	return err
}

//go:build setup && linux

package observability_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A failure is one way in which a store can fail.
type failure struct {
	name string
	// codes name the cause. Every reader that gives a verdict must show one of them.
	codes []health.Code
	// prepare, if not nil, runs before the leader starts.
	prepare func(*site)
	// cause is nil for the control. It returns nil if the data is lost for good.
	cause func(*site) (repair func())
	// mended is set if the registry must overcome the failure by itself. It reports whether it has, without asking a reader.
	mended func(*site) bool
}

var (
	unavailable = []health.Code{health.StoreUnavailable}
	lostData    = []health.Code{health.StoreUnavailable, health.StoreDamaged, health.SplitBrain}
	noNodes     = []health.Code{health.ClusterDown, health.NoRegistrar}
)

func failuresOf(mode mode, store string) []failure {
	if store == harness.Raft {
		return raftFailures()
	}
	var restorable, serving func(*site) bool
	lostHead := lostData
	if mode == onNodes {
		restorable, lostHead = (*site).canBeBackedUp, slices.Concat(lostData, noNodes) // the nodes may exit
	} else {
		serving = (*site).canRunJobs
	}
	all := []failure{
		{name: "healthy"},
		{name: "down", codes: unavailable, cause: func(s *site) func() { s.server.Kill(); return s.restartStore }},
		{name: "hung", codes: unavailable, cause: func(s *site) func() { s.server.Pause(); return s.server.Resume }},
		{name: "login refused", codes: unavailable, cause: func(s *site) func() { return s.admin.refuseLogin() }},
		{name: "read-only", codes: unavailable, cause: func(s *site) func() { return s.admin.refuseWrites() }},
		{name: "full", codes: unavailable, cause: func(s *site) func() { return s.admin.fill() }},
		{name: "part missing", codes: lostData, cause: (*site).removePart, mended: restorable},
		{name: "part damaged", codes: lostData, cause: (*site).damagePart, mended: restorable},
		{name: "head damaged", codes: lostHead, cause: func(s *site) func() { s.admin.damageHead(); return nil }},
		{name: "erased", codes: lostHead, cause: (*site).erase, mended: serving},
		{name: "rolled back", codes: lostData, prepare: (*site).copyStore, cause: (*site).rollBackStore, mended: serving},
	}
	if store == string(storeserver.S3) {
		all = append(all, failure{
			name: "lifecycle rule", codes: []health.Code{health.StoreExpires},
			cause: func(s *site) func() { return s.admin.(*s3Admin).expire() },
		})
	}
	return all
}

func raftFailures() []failure {
	each := func(first int, do, undo func(*harness.Node)) func(*site) func() {
		return func(s *site) func() {
			forNodes(s.cluster.Nodes[first:], do)
			return func() { forNodes(s.cluster.Nodes[first:], undo) }
		}
	}
	lost := slices.Concat(lostData, noNodes)
	return []failure{
		{name: "healthy"},
		{name: "down", codes: noNodes, cause: each(0, (*harness.Node).Kill, (*harness.Node).Start)},
		{name: "hung", codes: noNodes, cause: each(0, (*harness.Node).Pause, (*harness.Node).Resume)},
		{name: "majority lost", codes: noNodes, cause: each(1, (*harness.Node).Kill, (*harness.Node).Start)},
		{name: "nearly full", codes: []health.Code{health.DiskFull}, cause: func(s *site) func() { return s.fillDisk(16 << 20) }},
		{name: "full", codes: noNodes, cause: (*site).fillNodes},
		{name: "part missing", codes: lost, cause: (*site).removePart},
		{name: "part damaged", codes: lost, cause: (*site).damagePart},
		{name: "erased", codes: lost, cause: (*site).erase},
		{name: "rolled back", codes: lost, prepare: (*site).copyNodes, cause: (*site).rollBackNodes},
	}
}

func forNodes(nodes []*harness.Node, do func(*harness.Node)) {
	for _, n := range nodes {
		do(n)
	}
}

func (s *site) restartStore() { must(s.t, s.server.Restart(s.t.Context())) }

// canBeBackedUp reports whether the stored registry is whole.
func (s *site) canBeBackedUp() bool {
	return s.leaderd(s.cluster.Nodes[0], "backup", filepath.Join(s.t.TempDir(), "backup")) == nil
}

func (s *site) canRunJobs() bool { return s.runJob() == nil }

// fillDisk leaves so many bytes free.
func (s *site) fillDisk(free int64) (repair func()) {
	filler, err := os.Create(filepath.Join(s.disk, "filler"))
	must(s.t, err)
	defer filler.Close()
	harness.Await(s.t, 10*time.Second, "filling the disk", func() error { // the store writes meanwhile
		var fs syscall.Statfs_t
		if err := syscall.Statfs(s.disk, &fs); err != nil {
			return err
		}
		return syscall.Fallocate(int(filler.Fd()), 0, 0, int64(fs.Bavail)*int64(os.Getpagesize())-free) // a block of tmpfs is a page
	})
	return func() { must(s.t, os.Remove(filler.Name())) }
}

// exhaustDisk fills the disk. Files still have room in their last pages, so it then writes to the registry until even a small
// change fails. The repair must restart the disk's users around a call of free.
func (s *site) exhaustDisk(restart func(free func())) (repair func()) {
	const most = 100
	must(s.t, s.declareAndRetire(1))
	free := s.fillDisk(0)
	for _, scopes := range []int{most, 1} {
		harness.Await(s.t, 30*time.Second, "a refused write", func() error {
			if s.declareAndRetire(scopes) == nil {
				return errors.New("the store still accepts writes")
			}
			return nil
		})
	}
	return func() {
		restart(free)
		harness.Await(s.t, 10*time.Second, "retiring the scopes that are left", func() error { return s.declareAndRetire(most) })
	}
}

// declareAndRetire makes the log longer, and leaves no scope behind.
func (s *site) declareAndRetire(scopes int) error {
	var names []string
	for i := range scopes {
		names = append(names, fmt.Sprintf("spare/%060d/%060[1]d/%060[1]d", i))
	}
	for _, verb := range []string{"declare", "retire"} {
		if _, text, code := s.omnirelay(append([]string{"mesh", "scopes", verb}, names...)...); code != 0 {
			return fmt.Errorf("%s exits with %d: %.500s", verb, code, text)
		}
	}
	return nil
}

func (s *site) fillNodes() (repair func()) {
	return s.exhaustDisk(func(free func()) {
		forNodes(s.cluster.Nodes, (*harness.Node).Kill)
		free()
		forNodes(s.cluster.Nodes, (*harness.Node).Start)
	})
}

// election returns the stored parts of the log that name the leader's scope.
func (s *site) election() map[string][]byte {
	var parts map[string][]byte
	harness.Await(s.t, 10*time.Second, "a part of the log that names "+leaderScope, func() error {
		parts = s.data.parts()
		maps.DeleteFunc(parts, func(_ string, content []byte) bool { return !bytes.Contains(content, []byte(leaderScope)) })
		if len(parts) > 0 {
			return nil
		}
		// S3 keeps entries in its index until that is full.
		return errors.Join(errors.New("there is none"), s.declareAndRetire(200))
	})
	return parts
}

func (s *site) removePart() (repair func()) {
	parts := s.election()
	for name := range parts {
		s.data.remove(name)
	}
	return s.putBack(parts)
}

// damagePart flips a bit in a name, so that only a checksum can reveal it.
func (s *site) damagePart() (repair func()) {
	parts := s.election()
	for name, content := range parts {
		s.data.put(name, bytes.ReplaceAll(content, []byte(leaderScope), []byte("c"+leaderScope[1:])))
	}
	return s.putBack(parts)
}

// putBack repairs a store in direct mode, where no registrar does that.
func (s *site) putBack(parts map[string][]byte) (repair func()) {
	if s.mode == onNodes {
		return nil
	}
	return func() {
		for name, content := range parts {
			s.data.put(name, content)
		}
	}
}

func (s *site) erase() (repair func()) {
	s.data.erase()
	return nil
}

// copyDir makes a copy as a snapshot of the disk would. The writers must be paused.
func (s *site) copyDir(from, to string) {
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		s.t.Fatalf("cp: %v: %s", err, out)
	}
}

func (s *site) copyStore() {
	s.older = filepath.Join(s.t.TempDir(), "older")
	s.server.Pause()
	defer s.server.Resume()
	s.copyDir(filepath.Join(s.server.Dir(), "data"), s.older)
}

func (s *site) rollBackStore() (repair func()) {
	s.server.Kill()
	must(s.t, s.server.RestoreFrom(s.older))
	s.restartStore()
	if s.mode == inDirectMode {
		return nil
	}
	return func() { must(s.t, s.leaderd(s.cluster.Nodes[0], "fence", "jump", "--yes")) }
}

// copyNodes also lets the leader outlast the restart, because only a member can tell that every node was rolled back.
func (s *site) copyNodes() {
	s.older, s.ttl = s.t.TempDir(), time.Minute
	forNodes(s.cluster.Nodes, (*harness.Node).Pause)
	forNodes(s.cluster.Nodes, func(n *harness.Node) { s.copyDir(n.DataDir, filepath.Join(s.older, n.ID)) })
	forNodes(s.cluster.Nodes, (*harness.Node).Resume)
}

func (s *site) rollBackNodes() (repair func()) {
	forNodes(s.cluster.Nodes, (*harness.Node).Kill)
	forNodes(s.cluster.Nodes, func(n *harness.Node) {
		must(s.t, os.RemoveAll(n.DataDir))
		s.copyDir(filepath.Join(s.older, n.ID), n.DataDir)
		n.Start()
	})
	for _, n := range s.cluster.Nodes { // the restart itself is not the failure
		harness.Await(s.t, harness.StartWithin, n.ID+" ready", n.Ready)
	}
	return nil
}

package devcluster

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
)

const installedFile = `{"nodes":[{"id":"node-1","grpc":"10.0.0.1:7412"}],"ca":"ca.pem"}`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newDefaultFiles(t *testing.T) defaultFiles {
	return defaultFiles{user: filepath.Join(t.TempDir(), client.ClusterFile), system: filepath.Join(t.TempDir(), client.ClusterFile)}
}

// leave writes the files that a killed leaderd dev leaves behind, and returns its folder and their content.
func leave(t *testing.T, d defaultFiles) (dir string, content []byte) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), ".dev")
	cluster, err := newDevCluster(&Options{Nodes: 1, Dir: dir, BasePort: 7400}, devStore{})
	must(t, err)
	file := cluster.File()
	file.Nodes[0].PID = 4711
	content = localcluster.Encode(file)
	must(t, os.WriteFile(cluster.Path(), content, 0o600))
	must(t, d.write(content))
	return dir, content
}

func TestDevNeitherHidesNorReplacesADefaultFile(t *testing.T) {
	for _, name := range []string{"user", "system"} {
		d := newDefaultFiles(t)
		path := map[string]string{"user": d.user, "system": d.system}[name]
		must(t, os.WriteFile(path, []byte(installedFile), 0o600))
		if err := d.write([]byte("development")); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("beside the %s's file, write said %v", name, err)
		}
		if found, err := os.ReadFile(d.existing()); err != nil || string(found) != installedFile {
			t.Errorf("beside the %s's file, programs find %q, %v", name, found, err)
		}
	}
}

func TestDevRemovesOnlyWhatItWrote(t *testing.T) {
	d, written := newDefaultFiles(t), []byte("development")
	must(t, d.write(written))
	d.remove(written, io.Discard)
	if left, err := os.ReadDir(filepath.Dir(d.user)); err != nil || len(left) > 0 {
		t.Errorf("it left %v, %v", left, err)
	}
	must(t, d.write(written))
	must(t, os.WriteFile(d.user, []byte(installedFile), 0o600))
	d.remove(written, io.Discard)
	if d.existing() != d.user {
		t.Error("it removed a file that the user had replaced")
	}
}

func TestTheNextDevRemovesOnlyALeftover(t *testing.T) {
	lock := func(t *testing.T, dir string) {
		file, err := lockDevFolder(dir)
		must(t, err)
		t.Cleanup(func() { _ = disk.Unlock(file) })
	}
	type scene struct {
		*testing.T
		next      *Options
		user, dir string
		content   []byte
	}
	for name, c := range map[string]struct {
		change func(scene)
		stays  bool
	}{
		"killed":             {func(scene) {}, false},
		"its folder is gone": {func(s scene) { must(s.T, os.RemoveAll(s.dir)) }, false},
		"the same folder":    {func(s scene) { lock(s.T, s.dir); *s.next = Options{Dir: s.dir} }, false},
		"another --dir":      {func(s scene) { s.next.Default = false }, true},
		"still running":      {func(s scene) { lock(s.T, s.dir) }, true},
		"the user's own":     {func(s scene) { must(s.T, os.WriteFile(s.user, []byte(installedFile), 0o600)) }, true},
		"edited": {func(s scene) {
			must(s.T, os.WriteFile(s.user, bytes.ReplaceAll(s.content, []byte("127.0.0.1"), []byte("10.0.0.1")), 0o600))
		}, true},
		"a link": {func(s scene) {
			must(s.T, os.Remove(s.user))
			must(s.T, os.Symlink(filepath.Join(s.dir, client.ClusterFile), s.user))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			d, next := newDefaultFiles(t), &Options{Dir: t.TempDir(), Default: true}
			dir, content := leave(t, d)
			c.change(scene{t, next, d.user, dir, content})
			must(t, d.removeLeftover(next))
			if stays := d.existing() != ""; stays != c.stays {
				t.Errorf("the file stays: %v, want %v", stays, c.stays)
			}
		})
	}
}

func TestDevRefusesTheDirectoriesOfCronJobsAndServices(t *testing.T) {
	d, home := newDefaultFiles(t), t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	t.Chdir(home)
	must(t, d.checkFolder(".dev"))
	must(t, os.WriteFile(d.system, []byte(installedFile), 0o600))
	for dir, refused := range map[string]bool{".dev": true, "/.dev": true, "clone/.dev": false, "cluster": false} {
		if err := d.checkFolder(dir); (err != nil) != refused || refused && !strings.Contains(err.Error(), d.system) {
			t.Errorf("%s: %v", dir, err)
		}
	}
}

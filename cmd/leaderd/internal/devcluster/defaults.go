package devcluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
)

// defaultFiles are the cluster files that programs find from any directory. A development cluster must never take the
// place of a cluster that they describe, because finished jobs would run again there.
type defaultFiles struct {
	user   string // empty if the user has no configuration directory
	system string
}

func findDefaultFiles() defaultFiles {
	user, err := client.UserCluster()
	if err != nil {
		user = ""
	}
	return defaultFiles{user: user, system: client.SystemCluster}
}

// existing returns the file that programs use, or "" if there is none.
func (d defaultFiles) existing() string {
	for _, path := range []string{d.user, d.system} {
		if _, err := os.Lstat(path); err == nil {
			return path
		}
	}
	return ""
}

// checkFolder refuses a folder whose cluster file would hide an installed one from cron jobs, which start in the home
// directory, or from services, which start in the root directory.
func (d defaultFiles) checkFolder(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	home, _ := os.UserHomeDir() // empty if there is none
	parent, installed := filepath.Dir(dir), d.existing()
	if installed != "" && isLocalFolder(dir) && (sameFile(parent, home) || sameFile(parent, "/")) {
		return fmt.Errorf("cron jobs and services that start in %s would use the development cluster instead of %s; "+
			"start leaderd dev in another directory, or choose one with --dir", parent, installed)
	}
	return nil
}

// write creates the user's file, or returns why it must not.
func (d defaultFiles) write(data []byte) error {
	if path := d.existing(); path != "" {
		return fmt.Errorf("%s exists", path)
	}
	if d.user == "" {
		return errors.New("you have no configuration directory")
	}
	if err := os.MkdirAll(filepath.Dir(d.user), 0o700); err != nil {
		return err
	}
	fresh := fmt.Sprintf("%s.%d", d.user, os.Getpid())
	if err := disk.Replace(fresh, 0o600, data); err != nil {
		return err
	}
	defer func() { _ = os.Remove(fresh) }()
	return os.Link(fresh, d.user) // unlike a rename, it fails if another leaderd dev was faster
}

// remove deletes the user's file if it still has the content that [defaultFiles.write] gave it.
func (d defaultFiles) remove(written []byte, out io.Writer) {
	if !d.userFileHas(written) {
		return
	}
	if err := os.Remove(d.user); err != nil {
		fmt.Fprintf(out, "%v; delete the file, or your programs will keep looking for this cluster\n", err)
	}
}

// removeLeftover deletes the user's file if a leaderd dev wrote it and has ended. With --dir it does so only if the
// file would lead to the new cluster. The caller must hold the lock of o.Dir.
func (d defaultFiles) removeLeftover(o *Options) error {
	dir := d.writersFolder()
	if dir == "" || !sameFile(dir, o.Dir) && (!o.Default || isRunning(dir)) {
		return nil
	}
	if err := os.Remove(d.user); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("cannot delete the default cluster file of an earlier leaderd dev: %w", err)
	}
	return nil
}

// writersFolder returns the folder of the leaderd dev that wrote the user's file, or "" if someone else wrote or changed it.
func (d defaultFiles) writersFolder() string {
	file, err := client.ReadCluster(d.user)
	if err != nil || !d.userFileHas(localcluster.Encode(file)) {
		return ""
	}
	dir := filepath.Dir(file.Nodes[0].Config)
	if !isLocalFolder(dir) || file.Nodes[0].PID == 0 {
		return ""
	}
	if twin, err := os.ReadFile(filepath.Join(dir, client.ClusterFile)); err == nil && !d.userFileHas(twin) {
		return ""
	}
	return dir
}

// userFileHas reports whether the user's file has this content. A symbolic link never has, because only a user makes one.
func (d defaultFiles) userFileHas(content []byte) bool {
	if info, err := os.Lstat(d.user); err != nil || !info.Mode().IsRegular() || info.Size() != int64(len(content)) {
		return false
	}
	found, err := os.ReadFile(d.user)
	return err == nil && bytes.Equal(found, content)
}

// isRunning reports whether a leaderd dev may be running in dir.
func isRunning(dir string) bool {
	lock, err := disk.Lock(filepath.Join(dir, devLockFile))
	if err != nil {
		return !os.IsNotExist(err)
	}
	_ = disk.Unlock(lock) // nothing was written
	return false
}

// isLocalFolder reports whether programs that start in the parent of dir find its cluster file.
func isLocalFolder(dir string) bool { return filepath.Base(dir) == filepath.Dir(client.LocalCluster) }

func sameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}

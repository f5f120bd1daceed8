//go:build unix

package storeserver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"
)

// PostgresURL is the connection URL of the superuser, over plain TCP, at host:port.
func PostgresURL(address string) string {
	return "postgres://postgres@" + address + "/postgres?sslmode=disable"
}

func (s *Server) preparePostgres(ctx context.Context) ([]string, error) {
	// No Unix socket: its path may be no longer than 107 bytes, and tests' are.
	args := []string{"-D", s.path("data"), "-p", strconv.Itoa(s.options.Port), "-h", "127.0.0.1", "-k", "",
		"--fsync=on", "--full_page_writes=on", "--synchronous_commit=on", "--shared_buffers=16MB", "--max_connections=100", "--dynamic_shared_memory_type=mmap"}
	if _, err := os.Stat(s.path("data/PG_VERSION")); err == nil {
		return args, s.leaveRoot()
	}
	// A directory that was half made is made again.
	if err := errors.Join(os.RemoveAll(s.path("data")), os.Mkdir(s.path("data"), 0o700), s.leaveRoot()); err != nil {
		return nil, err
	}
	return args, s.createPostgresData(ctx)
}

// pingPostgres connects as a client does: until recovery is over, that is refused.
func (s *Server) pingPostgres(ctx context.Context) error {
	conn, err := pgconn.Connect(ctx, s.URL())
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// leaveRoot gives server and data to another user: PostgreSQL refuses to run as root.
func (s *Server) leaveRoot() error {
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		u, err = user.Lookup("nobody")
	}
	if err != nil {
		return fmt.Errorf("PostgreSQL does not run as root, and there is neither a user postgres nor nobody: %w", err)
	}
	s.user = &syscall.Credential{}
	if _, err := fmt.Sscan(u.Uid+" "+u.Gid, &s.user.Uid, &s.user.Gid); err != nil {
		return err
	}
	return errors.Join(os.Lchown(s.path("data"), int(s.user.Uid), int(s.user.Gid)), openWay(s.Dir()))
}

// openWay lets another user through to dir. Folders for temporary files that only
// their owner may enter, as tests get, are opened for passing through.
func openWay(dir string) error {
	path, temporary := "/", false
	for name := range strings.SplitSeq(dir, "/") {
		path = filepath.Join(path, name)
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if info.Mode().Perm()&0o001 == 0 {
			if !temporary && path != dir {
				return fmt.Errorf("PostgreSQL does not run as root, and its user cannot enter %s: run as another user, choose another directory, or chmod o+x it", path)
			}
			if err := os.Chmod(path, info.Mode().Perm()|0o011); err != nil {
				return err
			}
		}
		temporary = temporary || info.Mode()&os.ModeSticky != 0
	}
	return nil
}

//go:build unix

package storeserver

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// templatesEnv names a directory that keeps the result of initdb for later servers, because a copy takes a tenth of the
// time. Each run of CI sets it to a new one.
const templatesEnv = "LEADERSHIP_TEST_POSTGRES_TEMPLATES"

// createPostgresData fills the empty data directory.
func (s *Server) createPostgresData(ctx context.Context) error {
	binary, err := filepath.EvalSymlinks(s.options.Binary)
	if err != nil {
		return err
	}
	programs, templates := filepath.Dir(binary), os.Getenv(templatesEnv)
	if templates == "" {
		return s.initdb(ctx, programs)
	}
	template := filepath.Join(templates, fmt.Sprintf("postgres-%.8x", sha256.Sum256([]byte(programs))))
	if _, err := os.Stat(template); err != nil {
		if err := s.initdb(ctx, programs); err != nil {
			return err
		}
		return s.saveTemplate(ctx, template)
	}
	if err := run(exec.CommandContext(ctx, "cp", "-a", template+"/.", s.path("data"))); err != nil {
		return err
	}
	return s.renewSystemIdentifier(ctx, programs)
}

func (s *Server) initdb(ctx context.Context, programs string) error {
	return run(s.command(ctx, filepath.Join(programs, "initdb"),
		"--pgdata="+s.path("data"), "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync"))
}

// saveTemplate copies the data of a server that has never run. Other processes see all of the copy or none of it.
func (s *Server) saveTemplate(ctx context.Context, template string) error {
	partial := template + "." + rand.Text()
	defer os.RemoveAll(partial)
	if err := run(exec.CommandContext(ctx, "cp", "-a", s.path("data"), partial)); err != nil {
		return err
	}
	if err := os.Rename(partial, template); err != nil && !os.IsExist(err) { // another server may have been faster
		return err
	}
	return nil
}

// renewSystemIdentifier makes a copy a different server, because the registry tells servers apart by this number.
// It is the first field of pg_control. pg_resetwal repairs that file's checksum, and writes a log with the new number.
func (s *Server) renewSystemIdentifier(ctx context.Context, programs string) error {
	control, err := os.OpenFile(s.path("data/global/pg_control"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = control.WriteString(rand.Text()[:8])
	if err := errors.Join(err, control.Close()); err != nil {
		return err
	}
	return run(s.command(ctx, filepath.Join(programs, "pg_resetwal"), "--force", s.path("data")))
}

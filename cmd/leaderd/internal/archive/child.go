package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/internal/system/lifeline"
)

const (
	// childName is the child's argv[0], which ps shows.
	childName = "leaderd-backup"
	// settingsVariable holds the child's settings as JSON. The file is not read again, because it may have been edited.
	settingsVariable = "LEADERD_BACKUP_SETTINGS"
	// missingMark begins the child's output if the place lacks the last backup. It is written at once, because the child may be killed.
	missingMark = "!"

	exitWithin     = 2 * time.Second // after a kill
	maxOutputBytes = 4 << 10
)

// InChild returns the function for node.WithBackup. It takes each backup in a child process, so that the node does not keep
// the memory, and the kernel can prefer the node. The child is killed when the context ends. The program must call [Enter].
func InChild(c *config.Config, logger *slog.Logger) func(context.Context) error {
	running := make(chan struct{}, 1)
	return func(ctx context.Context) error {
		select {
		case running <- struct{}{}:
		default:
			return errors.New("the previous backup process was killed but has not exited; check the storage that it waits for")
		}
		ended := make(chan error, 1)
		go func() {
			err := runChild(ctx, c, logger)
			<-running
			ended <- err
		}()
		select {
		case err := <-ended:
			return err
		case <-ctx.Done():
		}
		select {
		case err := <-ended:
			return err
		case <-time.After(exitWithin): // a process that waits for a dead mount may outlast a kill
			return context.Cause(ctx)
		}
	}
}

func runChild(ctx context.Context, c *config.Config, logger *slog.Logger) error {
	cmd, err := childCommand(ctx, c)
	if err != nil {
		return fmt.Errorf("cannot start the backup process: %w", err)
	}
	var stdout, stderr firstLine
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err = cmd.Run()
	report, missing := strings.CutPrefix(stdout.String(), missingMark)
	if missing {
		backupjob.ReportMissing(ctx)
	}
	switch {
	case err == nil:
		logger.Info("stored and verified a backup", "node", c.NodeID, "place", c.Backup.Place(), "backup", report)
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case cmd.ProcessState == nil:
		return fmt.Errorf("cannot start the backup process: %w", err)
	case stderr.String() != "":
		return errors.New(stderr.String())
	default:
		return fmt.Errorf("the backup process ended (%w), perhaps for lack of memory; check the node's memory limit", err)
	}
}

func childCommand(ctx context.Context, c *config.Config) (*exec.Cmd, error) {
	settings, err := json.Marshal(config.Config{
		NodeID: c.NodeID, ClusterID: c.ClusterID, DataDir: c.DataDir, Peers: c.Peers, ElectionTimeout: c.ElectionTimeout,
		Registry: c.Registry, Audit: c.Audit, Backup: c.Backup,
	})
	if err != nil {
		return nil, err
	}
	self, err := executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self)
	cmd.Args, cmd.SysProcAttr = []string{childName}, childAttributes()
	// A priority does not count against a container's CPU quota, so the child also gets only one thread of work.
	cmd.Env = append(os.Environ(), settingsVariable+"="+string(settings), "GOMAXPROCS=1")
	return cmd, lifeline.Attach(cmd)
}

// Enter takes a backup and exits if this process is the child of [InChild]. Otherwise it returns at once.
func Enter() {
	settings := os.Getenv(settingsVariable)
	if settings == "" || len(os.Args) != 1 {
		return
	}
	lifeline.Watch(func() { os.Exit(1) })
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP) // systemd also sends them here, but the node decides
	yieldToNode()
	slog.SetDefault(slog.New(slog.DiscardHandler)) // standard error is for the result
	var c config.Config
	var report string
	err := json.Unmarshal([]byte(settings), &c)
	if err == nil {
		report, err = takeBackup(context.Background(), &c, func() { fmt.Print(missingMark) })
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, strings.ReplaceAll(commandline.Mask(err.Error()), "\n", "; "))
		os.Exit(1)
	}
	fmt.Println(report)
	os.Exit(0)
}

// firstLine keeps the beginning of a process's output.
type firstLine struct{ text []byte }

func (f *firstLine) Write(p []byte) (int, error) {
	f.text = append(f.text, p[:min(len(p), maxOutputBytes-len(f.text))]...)
	return len(p), nil
}

func (f *firstLine) String() string {
	line, _, _ := strings.Cut(strings.TrimSpace(string(f.text)), "\n")
	return line
}

//go:build !portable

package supervisor

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// What each isolation without a namespace does not guarantee.
const (
	cgroupWarning = "isolation cgroup: processes that leave the command's process group survive if this process and both helpers are killed"
	noneWarning   = "isolation none: processes of other users survive, and so do processes that leave the command's process group " +
		"if both helpers are killed"
)

// Survey checks that the requested isolation works on this machine, and returns an error if it does not. With [Auto]
// it chooses one.
func Survey(wish Isolation) (Site, error) {
	switch wish {
	case PIDNamespace:
		return surveyNamespace()
	case Cgroup:
		return surveyCgroup()
	case None:
		return Site{Isolation: None, Warning: noneWarning}, nil
	}
	site, noCgroup := surveyCgroup()
	if noCgroup != nil {
		site = Site{Isolation: None, Warning: noneWarning + "; " + strings.ReplaceAll(noCgroup.Error(), "\n", "; ")}
	}
	return site, nil
}

const probeName = "omnirelay-probe"

// probe tries whether a process can be started with these attributes.
func (s *Site) probe(attributes *syscall.SysProcAttr) error {
	return (&exec.Cmd{Path: self, Args: []string{probeName, string(s.Isolation)}, SysProcAttr: attributes}).Run()
}

// probeClone tries whether a process can be created with these attributes, without the cost of loading a program. Only
// execve, which is the last step, fails with ENOTDIR.
func probeClone(attributes *syscall.SysProcAttr) error {
	_, err := syscall.ForkExec(self+"/none", []string{probeName}, &syscall.ProcAttr{Sys: attributes})
	if errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	return os.NewSyscallError("fork", err)
}

// answerProbe ends a process that probe started.
func answerProbe() {
	if os.Args[0] != probeName {
		return
	}
	if slices.Contains(os.Args, string(PIDNamespace)) {
		if os.Getpid() != 1 {
			os.Exit(1)
		}
		_ = mountProc() // init survives an error, but not a system call filter that kills it
	}
	os.Exit(0)
}

func surveyNamespace() (Site, error) {
	var failures []error
	for _, userns := range []bool{false, true} {
		site := Site{Isolation: PIDNamespace, UserNS: userns}
		err := site.probe(site.initAttributes())
		if err == nil {
			return site, nil
		}
		if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.Sys().(syscall.WaitStatus).Signal() == unix.SIGSYS {
			return Site{}, errors.New("a system call filter forbids mounting /proc in a PID namespace; under systemd, add SystemCallFilter=@mount")
		}
		if errors.Is(err, unix.ENOSPC) {
			err = errors.New("a kernel limit was reached (sysctl user.max_pid_namespaces or user.max_user_namespaces, or 32 nested namespaces)")
		}
		failures = append(failures, err)
	}
	return Site{}, fmt.Errorf("cannot create a PID namespace: %w; also not inside a user namespace: %w", failures[0], failures[1])
}

// initAttributes are those of init, wherever it is started.
func (s *Site) initAttributes() *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Pdeathsig: s.endSignal()}
	if s.Isolation != PIDNamespace {
		return a
	}
	a.Cloneflags = unix.CLONE_NEWPID | unix.CLONE_NEWNS
	if s.UserNS {
		a.Cloneflags |= unix.CLONE_NEWUSER
		a.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getuid(), HostID: os.Getuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getgid(), HostID: os.Getgid(), Size: 1}}
		a.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN} // for /proc; given away before CMD starts
	}
	return a
}

// surveyCgroup makes a cgroup, starts a process in it, and looks for the switch that kills all.
func surveyCgroup() (Site, error) {
	site, attributes := Site{Isolation: Cgroup}, &syscall.SysProcAttr{}
	err := site.makeGroup()
	if err == nil {
		defer site.removeGroup()
		err = site.joinGroup(attributes)
	}
	if err == nil {
		// The switch is not used here: some kernels then kill whatever is started in the cgroup later.
		err = errors.Join(os.NewSyscallError(site.killFile(), unix.Access(site.killFile(), unix.W_OK)),
			probeClone(attributes), unix.Close(attributes.CgroupFD))
	}
	if err != nil {
		return Site{}, fmt.Errorf("cannot use a cgroup: %w", err)
	}
	return Site{Isolation: Cgroup, Warning: cgroupWarning}, nil
}

var (
	ownCgroup   = regexp.MustCompile(`(?m)^0::(.+)$`)
	cgroupMount = regexp.MustCompile(`(?m)^\S+ (\S+) cgroup2 `)
)

// makeGroup makes the cgroup of one run, below the one that this process is in.
func (s *Site) makeGroup() (err error) {
	groups, noGroups := os.ReadFile("/proc/self/cgroup")
	mounts, noMounts := os.ReadFile("/proc/self/mounts")
	own, mount := ownCgroup.FindSubmatch(groups), cgroupMount.FindSubmatch(mounts)
	if own == nil || mount == nil {
		return cmp.Or(noGroups, noMounts, errors.New("cgroup v2 is not mounted"))
	}
	s.Group, err = os.MkdirTemp(filepath.Join(string(mount[1]), string(own[1])), "omnirelay-run-")
	return err
}

// joinGroup opens the cgroup for a process to be started in.
func (s *Site) joinGroup(a *syscall.SysProcAttr) (err error) {
	a.UseCgroupFD = true
	a.CgroupFD, err = unix.Open(s.Group, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	return os.NewSyscallError("open "+s.Group, err)
}

func (s *Site) killFile() string { return filepath.Join(s.Group, "cgroup.kill") }

// killGroup kills every process in the cgroup, and reports whether none is left.
func (s *Site) killGroup() (empty bool) {
	_ = os.WriteFile(s.killFile(), []byte("1"), 0) // another process may have removed the cgroup
	events, err := os.ReadFile(filepath.Join(s.Group, "cgroup.events"))
	return errors.Is(err, os.ErrNotExist) || err == nil && bytes.Contains(events, []byte("populated 0"))
}

// groupTree returns the run's cgroup and those that the command has created in it, parents first.
func (s *Site) groupTree() (groups []string) {
	if s.Group == "" {
		return nil
	}
	_ = filepath.WalkDir(s.Group, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			groups = append(groups, path)
		}
		return nil
	})
	return groups
}

// groupMembers returns the processes in the run's cgroup, including those that /proc hides.
func (s *Site) groupMembers() (pids []int) {
	for _, group := range s.groupTree() {
		list, _ := os.ReadFile(filepath.Join(group, "cgroup.procs")) // empty if the cgroup is gone
		for id := range strings.FieldsSeq(string(list)) {
			if pid, _ := strconv.Atoi(id); pid > 0 {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// removeGroup tries for a moment: the kernel counts what has just died a little longer.
func (s *Site) removeGroup() {
	for _, group := range slices.Backward(s.groupTree()) {
		for pause := firstPause; pause <= lastPause && errors.Is(unix.Rmdir(group), unix.EBUSY); pause *= 2 {
			time.Sleep(pause)
		}
	}
}

//go:build !portable

package supervisor

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const withoutNamespace = "if the helper processes are stopped, the command is killed in time but its descendants are not"

// Survey checks that the requested isolation works on this machine, and returns an error if it does not. With [Auto]
// it chooses the strongest one that works.
func Survey(wish Isolation) (Site, error) {
	switch wish {
	case PIDNamespace:
		return surveyNamespace()
	case Cgroup:
		return surveyCgroup()
	case None:
		return Site{Isolation: None, Warning: "isolation none: " + withoutNamespace}, nil
	}
	site, noNamespace := surveyNamespace()
	if noNamespace == nil {
		return site, nil
	}
	site, noCgroup := surveyCgroup()
	if noCgroup != nil {
		site, _ = Survey(None)
	}
	site.Warning += "; " + strings.ReplaceAll(errors.Join(noNamespace, noCgroup).Error(), "\n", "; ")
	return site, nil
}

const probeName = "omnirelay-probe"

// probe tries whether a process can be started with these attributes.
func (s *Site) probe(attributes *syscall.SysProcAttr) error {
	return (&exec.Cmd{Path: self, Args: []string{probeName, string(s.Isolation)}, SysProcAttr: attributes}).Run()
}

// answerProbe ends a process that probe started.
func answerProbe() {
	if os.Args[0] != probeName {
		return
	}
	if slices.Contains(os.Args, string(PIDNamespace)) && os.Getpid() != 1 {
		os.Exit(1)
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
		if errors.Is(err, unix.ENOSPC) {
			err = errors.New("a kernel limit was reached (sysctl user.max_pid_namespaces or user.max_user_namespaces, or 32 nested namespaces)")
		}
		failures = append(failures, err)
	}
	return Site{}, fmt.Errorf("cannot create a PID namespace: %w; also not inside a user namespace: %w", failures[0], failures[1])
}

// initAttributes are those of init, wherever it is started.
func (s *Site) initAttributes() *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{}
	if s.Isolation != PIDNamespace {
		return a
	}
	a.Pdeathsig = unix.SIGKILL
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
			site.probe(attributes), unix.Close(attributes.CgroupFD))
	}
	if err != nil {
		return Site{}, fmt.Errorf("cannot use a cgroup: %w", err)
	}
	return Site{Isolation: Cgroup, Warning: "isolation cgroup: " + withoutNamespace}, nil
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

// emptyGroup reports whether nobody is in the cgroup.
func (s *Site) emptyGroup() bool {
	events, err := os.ReadFile(filepath.Join(s.Group, "cgroup.events"))
	return errors.Is(err, os.ErrNotExist) || err == nil && bytes.Contains(events, []byte("populated 0"))
}

// removeGroup tries for a moment: the kernel counts what has just died a little longer.
func (s *Site) removeGroup() {
	for pause := firstPause; pause <= lastPause; pause *= 2 {
		if err := os.Remove(s.Group); err == nil || errors.Is(err, os.ErrNotExist) {
			return
		}
		time.Sleep(pause)
	}
}

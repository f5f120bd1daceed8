//go:build setup && linux

package cluster_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// machine is a container that runs a real systemd. It has this machine's /usr, read-only, and an almost empty /etc and
// /var. Its network has only loopback, and its host name is leaderd-0.
type machine struct {
	t    *testing.T
	init string // the process id of its systemd
}

// machineFiles are the container's files, apart from the programs and deploy/ in /root.
var machineFiles = map[string]string{
	"etc/passwd":        "root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/usr/sbin/nologin\n",
	"etc/group":         "root:x:0:\nnogroup:x:65534:\n",
	"etc/hosts":         "127.0.0.1 localhost leaderd-0\n",
	"etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files\n",
	"etc/machine-id":    "0123456789abcdef0123456789abcdef\n",
	"etc/os-release":    "ID=test\n",
	"etc/pam.d/other":   "auth required pam_permit.so\naccount required pam_permit.so\nsession required pam_permit.so\n",
	// The manual's commands use sudo, which this machine may lack.
	"opt/bin/sudo": "#!/bin/sh\nif [ \"$1\" = -u ]; then user=$2; shift 2; exec runuser -u \"$user\" -- \"$@\"; fi\nexec \"$@\"\n",
}

// hardwareUnits would set up the kernel or the disks, which the container shares with this machine.
var hardwareUnits = []string{
	"proc-sys-fs-binfmt_misc.automount", "systemd-binfmt.service", "systemd-firstboot.service", "systemd-modules-load.service",
	"systemd-random-seed.service", "systemd-repart.service", "systemd-sysctl.service", "systemd-sysusers.service",
	"systemd-tmpfiles-setup.service", "systemd-tmpfiles-setup-dev.service", "ldconfig.service",
}

func bootMachine(t *testing.T) *machine {
	t.Helper()
	dir := t.TempDir()
	root, local := filepath.Join(dir, "root"), filepath.Join(dir, "local")
	layOutMachine(t, root, local)
	console, err := os.Create(filepath.Join(dir, "console"))
	if err != nil {
		t.Fatal(err)
	}
	defer console.Close()
	cmd := exec.Command("sh", "-ec", enterCgroups(t)+`exec "$@"`, "sh",
		"systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--private-network", "--console=pipe", "--link-journal=no",
		"--resolv-conf=off", "--timezone=off", "--machine", "leaderd-test-"+rand.Text(), "--hostname=leaderd-0",
		"--directory", root, "--bind-ro=/usr", "--bind", local+":/usr/local",
		"--kill-signal=SIGKILL", "/usr/lib/systemd/systemd", "--unit=basic.target")
	cmd.Stdout, cmd.Stderr = console, console
	nspawn, m := harness.Start(t, cmd), &machine{t: t}
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := m.try("journalctl --no-pager -o cat -n 60")
			t.Logf("the journal ends with:\n%s", journal)
		}
		_ = cmd.Process.Signal(syscall.SIGTERM) // it kills the container; AwaitExit shows whether that worked
		if _, err := nspawn.AwaitExit(10 * time.Second); err != nil {
			t.Error(err)
		}
	})
	harness.Await(t, 10*time.Second, "the container's boot", func() error {
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
		m.init = strings.TrimSpace(string(children))
		// Until the child has become systemd, it may still be in this machine's namespaces.
		if name, _ := os.ReadFile("/proc/" + m.init + "/comm"); string(name) != "systemd\n" {
			output, _ := os.ReadFile(console.Name())
			if m.init = ""; cmd.Process.Signal(syscall.Signal(0)) != nil {
				t.Fatalf("systemd-nspawn has exited: %s", output)
			}
			return fmt.Errorf("systemd does not run: %s", output)
		}
		_, err := m.try("systemctl is-active basic.target; systemctl is-active systemd-journald")
		return err
	})
	return m
}

func layOutMachine(t *testing.T, root, local string) {
	t.Helper()
	for name, text := range machineFiles {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("sh", "-ec", `
		cd "$ROOT"
		mkdir -p usr var/lib root etc/systemd/system "$LOCAL/bin"
		chmod 700 root
		for name in bin sbin lib lib64; do ln -s usr/$name $name; done
		for unit; do ln -s /dev/null etc/systemd/system/$unit; done
		cp "$PROGRAMS/leaderd" "$PROGRAMS/omnirelay" root
		cp -R "$OLDPWD/../../deploy" root`, "sh")
	cmd.Args = append(cmd.Args, hardwareUnits...)
	cmd.Env = append(os.Environ(), "ROOT="+root, "LOCAL="+local, "PROGRAMS="+filepath.Dir(harness.Omnirelay().Path))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// enterCgroups creates a cgroup in each hierarchy that systemd manages, and returns shell commands that move into them.
// Without a systemd outside, systemd-nspawn would otherwise share one cgroup among all containers, and leave it behind.
func enterCgroups(t *testing.T) (script string) {
	t.Helper()
	for _, hierarchy := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified"} {
		if _, err := os.Stat(hierarchy + "/cgroup.procs"); err != nil {
			continue
		}
		// In the hybrid layout, systemd-nspawn expects the same name in both hierarchies.
		cgroup := fmt.Sprintf("%s/leaderd-test-%d-%s", hierarchy, os.Getpid(), t.Name())
		if err := os.Mkdir(cgroup, 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			harness.Await(t, 5*time.Second, "removing "+cgroup, func() error { return removeCgroup(cgroup) })
		})
		script += "echo $$ >" + cgroup + "/cgroup.procs; "
	}
	return script
}

func removeCgroup(path string) error {
	var all []string
	err := filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			all = append(all, name)
		}
		return err
	})
	for _, name := range slices.Backward(all) {
		err = errors.Join(err, os.Remove(name))
	}
	return err
}

// try runs a shell script as root in /root, and returns all of its output.
func (m *machine) try(script string) (string, error) {
	if m.init == "" {
		return "", errors.New("the container does not run")
	}
	cmd := exec.Command("nsenter", "--target", m.init, "--mount", "--uts", "--ipc", "--net", "--pid", "--root",
		"timeout", fmt.Sprint(harness.Within(30*time.Second).Seconds()), "sh", "-ec", "cd /root\n"+script)
	cmd.Env = []string{"PATH=/opt/bin:/usr/local/bin:/usr/sbin:/usr/bin", "OMNIRELAY_CLUSTER=/root/cluster.json"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (m *machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// fails runs a script that must fail.
func (m *machine) fails(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err == nil {
		m.t.Fatalf("%s succeeded: %s", script, out)
	}
	return out
}

// await repeats a script until it succeeds.
func (m *machine) await(script string) {
	m.t.Helper()
	harness.Await(m.t, 10*time.Second, "the container", func() error {
		_, err := m.try(script)
		return err
	})
}

func (m *machine) write(path, text string) {
	m.t.Helper()
	write(m.t, "/proc/"+m.init+"/root"+path, text)
	m.run("chmod 644 " + path)
}

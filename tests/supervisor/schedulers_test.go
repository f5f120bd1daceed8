//go:build setup

package supervisor_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func projectFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", path))
	must(t, err)
	return string(text)
}

// cronHost runs Debian's cron in a mount namespace that hides the host's crontabs and mail program. It installs the
// crontab as written, to check its syntax, and then makes it due at once.
const cronHost = `
	PATH=/usr/sbin:/usr/bin:/sbin:/bin
	mount -t tmpfs -o mode=755 tmpfs /run
	for directory in etc usr/sbin; do
		mkdir -p /run/upper/$directory /run/work/$directory
		mount -t overlay overlay -o lowerdir=/$directory,upperdir=/run/upper/$directory,workdir=/run/work/$directory /$directory
	done
	rm -rf /etc/crontab /etc/cron.d/* /etc/cron.allow /etc/cron.deny /etc/omnirelay /usr/sbin/sendmail
	mount -t tmpfs -o mode=1730,gid=$(stat -c %g /var/spool/cron/crontabs) tmpfs /var/spool/cron/crontabs
	mount -t tmpfs -o mode=755 tmpfs /usr/local/bin

	install "$1" /usr/local/bin/omnirelay
	install -D -m 644 cluster.json /etc/omnirelay/cluster.json
	install -m 777 /dev/null log
	printf '#!/bin/sh\ncat >>%s/log\n' "$PWD" >/usr/sbin/sendmail
	printf '#!/bin/sh\necho "backup under fence $LEADERSHIP_FENCE" >>%s/log\n' "$PWD" >/usr/local/bin/backup
	chmod 755 /usr/sbin/sendmail /usr/local/bin/backup

	echo "$2" | crontab -u backup -
	echo "$2" | sed -E 's/^([^ ]+ +){5}/@reboot /' | crontab -u backup -
	cron -f`

// backupUser is the id of the user "backup" on every Debian system.
const backupUser = 34

var crontabLine = regexp.MustCompile(`(?m)^(?:[0-9*/,-]+ +){5}\S*omnirelay .*$`)

func TestTheDocumentedLinesRunUnderCron(t *testing.T) {
	lines := map[string][]string{}
	for _, page := range []string{"docs/build/mesh-run.md", "docs/build/jobs.md"} {
		lines[page] = crontabLine.FindAllString(projectFile(t, page), -1)
	}
	const unit = "deploy/omnirelay-job.service" // its command must work without an environment too
	lines[unit] = []string{"0 0 * * * " + regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(projectFile(t, unit))[1]}
	for page, found := range lines {
		if len(found) == 0 {
			t.Errorf("%s has no crontab line", page)
		}
		for _, line := range found {
			t.Run(page, func(t *testing.T) { runUnderCron(t, line) })
		}
	}
}

func runUnderCron(t *testing.T, line string) {
	f := newField(t, 1)
	f.identity("host", backupUser)
	cluster, err := json.Marshal(client.Cluster{
		Nodes: []client.ClusterNode{{ID: "node", GRPC: f.cluster.Nodes[0].GRPC}}, CA: filepath.Join(f.public, "ca.pem"),
		Clients: map[string]*client.ClusterClient{
			"member": {Cert: filepath.Join(f.public, "host.pem"), Key: filepath.Join(f.public, "host-key.pem")},
		},
	})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(f.public, "cluster.json"), cluster, 0o600))
	host := exec.Command("unshare", "--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", cronHost, "sh", harness.Omnirelay().Path, line)
	host.Dir, host.Stderr = f.public, os.Stderr
	harness.Start(t, host)
	var log []byte
	harness.Await(t, patience, "the job's output or cron's mail", func() error {
		log, _ = os.ReadFile(filepath.Join(f.public, "log")) // it is created later
		if !strings.HasSuffix(string(log), "\n") {
			return fmt.Errorf("the log has %q", log)
		}
		return nil
	})
	if !strings.HasPrefix(string(log), "backup under fence") {
		t.Fatalf("%s\nsent this mail:\n%s", line, log)
	}
	harness.Await(t, patience, "the record of the run", func() error {
		if list := f.cli("mesh", "jobs", "list"); !strings.Contains(list, "succeeded") {
			return fmt.Errorf("the jobs are:\n%s", list)
		}
		return nil
	})
}

func TestSystemdAcceptsTheShippedUnits(t *testing.T) {
	programs, directory := filepath.Dir(harness.Omnirelay().Path), t.TempDir()
	verify := exec.Command("systemd-analyze", "verify", "--man=no")
	for _, name := range []string{"omnirelay-job.service", "omnirelay-job.timer", "omnirelay-witness.service", "leaderd.service"} {
		unit := strings.ReplaceAll(projectFile(t, "deploy/"+name), "=/usr/local/bin", "="+programs)
		if strings.Contains(unit, " run --") && !strings.Contains(unit, "\nKillMode=mixed\n") {
			t.Errorf("%s lets systemd signal the command, which then gets SIGTERM twice", name)
		}
		must(t, os.WriteFile(filepath.Join(directory, name), []byte(unit), 0o644)) //nolint:gosec // systemd warns of other modes
		verify.Args = append(verify.Args, filepath.Join(directory, name))
	}
	// An unknown setting is only a warning, which names its file.
	if out, err := verify.CombinedOutput(); err != nil || strings.Contains(string(out), directory) {
		t.Errorf("systemd-analyze verify: %v:\n%s", err, out)
	}
}

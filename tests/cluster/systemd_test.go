//go:build setup && linux

package cluster_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

const (
	nodeConfig = "/etc/leaderd/leaderd.yaml"
	electOnce  = "omnirelay mesh run --scope billing/test -- true"
)

// installNode sets up a cluster of one node, as docs/operate/deploy.md says.
func installNode(t *testing.T) *machine {
	t.Helper()
	m := bootMachine(t)
	m.run("./omnirelay init production leaderd-0 --member billing; deploy/install leaderd-0")
	return m
}

func (m *machine) property(unit, name string) string {
	m.t.Helper()
	return m.run("systemctl show --value -p " + name + " " + unit)
}

// reloadWith changes the configuration, reloads, and waits until the same process has applied the change.
func (m *machine) reloadWith(burst int) {
	m.t.Helper()
	pid := m.property("leaderd", "MainPID")
	m.run(fmt.Sprintf("cp leaderd-0.yaml %s; echo '    limits: {burst: %d}' >>%[1]s; systemctl reload leaderd", nodeConfig, burst))
	const settings = "omnirelay support-bundle --cpu-profile 0s - | tar -xzO support-bundle/nodes/leaderd-0/settings.json"
	m.await(fmt.Sprintf(`%s | grep '"burst":%d,'`, settings, burst))
	if now := m.property("leaderd", "MainPID"); now != pid {
		m.t.Fatalf("a reload replaced process %s by %s", pid, now)
	}
}

func TestSystemdRunsTheNode(t *testing.T) {
	t.Parallel()
	m := installNode(t)
	m.run(electOnce)

	for range 5 {
		m.run("systemctl restart leaderd; systemctl reload leaderd")
		m.await("systemctl is-active leaderd")
		if restarts := m.property("leaderd", "NRestarts"); restarts != "0" {
			t.Fatalf("systemd had to restart the node %s times", restarts)
		}
	}
	m.reloadWith(401)

	// An invalid file fails both commands. A reload leaves the node running.
	pid := m.property("leaderd", "MainPID")
	m.run("echo '    leaseDuration: soon' >>" + nodeConfig)
	m.fails("systemctl reload leaderd")
	m.await("journalctl -u leaderd | grep leaseDuration")
	if now := m.property("leaderd", "MainPID"); now != pid {
		t.Errorf("a failed reload replaced process %s by %s", pid, now)
	}
	m.fails("systemctl restart leaderd")
	m.run("cp leaderd-0.yaml " + nodeConfig + "; systemctl restart leaderd")

	// A node that crashes is started again.
	pid = m.property("leaderd", "MainPID")
	m.run("kill -KILL " + pid)
	m.await("systemctl is-active leaderd; [ $(systemctl show --value -p MainPID leaderd) != " + pid + " ]")
	m.run("systemctl stop leaderd")
	if result := m.property("leaderd", "Result"); result != "success" {
		t.Errorf("a stop ended with %s", result)
	}

	// A node that needs an operator fails to start, and is not started again.
	m.run("sudo -u leaderd touch /var/lib/leaderd/halted")
	m.fails("systemctl start leaderd")
	m.await("systemctl is-failed leaderd")
	if status := m.property("leaderd", "ExecMainStatus"); status != "3" {
		t.Errorf("a halted node exited with %s", status)
	}
	bundle := command(t, contents(t, "docs/operate/support.md"), "sudo omnirelay support-bundle")
	m.run("tar -tf $(unset OMNIRELAY_CLUSTER; " + bundle + ") | grep local/leaderd-0/halted.json")
}

// deploy/install keeps an installed unit, so the new program must work under those of all releases.
func TestSystemdRunsTheUnitsOfEarlierReleases(t *testing.T) {
	t.Parallel()
	m := installNode(t)
	for i, line := range strings.Split(strings.TrimSpace(contents(t, "tests/compat/releases.txt")), "\n") {
		release := strings.Fields(line)
		if release[0] == "#" || release[0] == "0.1" { // 0.1 had no unit
			continue
		}
		unit, err := exec.Command("git", "show", release[1]+":deploy/leaderd.service").Output()
		if err != nil {
			t.Fatalf("the unit of %s: %v", release[0], err)
		}
		m.write("/etc/systemd/system/leaderd.service", string(unit))
		install := "deploy/install leaderd-0"
		if string(unit) != contents(t, "deploy/leaderd.service") {
			install += " 2>&1 | grep 'kept /etc/systemd/system/leaderd.service'"
		}
		m.run(install + "; systemctl restart leaderd")
		m.run(electOnce)
		m.reloadWith(500 + i)
	}
}

// The restore commands of the manual work as written, and also if root runs them.
func TestSystemdRestore(t *testing.T) {
	t.Parallel()
	m, page := installNode(t), contents(t, "docs/operate/backup.md")
	m.run("omnirelay mesh scopes declare billing/kept")
	m.run(command(t, contents(t, "docs/operate/deploy.md"), "sudo -u leaderd leaderd backup"))
	const check = "systemctl start leaderd; omnirelay mesh scopes list | grep billing/kept"
	restore := command(t, page, "sudo -u leaderd leaderd restore --config "+nodeConfig+" - <")
	m.run(block(t, page, "sudo systemctl stop leaderd") + restore + check)

	m.run("systemctl stop leaderd; rm -r /var/lib/leaderd")
	remedy := strings.Split(m.fails(restore), "`")
	if len(remedy) != 3 {
		t.Fatalf("a missing data directory gives no command to create it: %q", remedy)
	}
	m.run(remedy[1] + "; leaderd restore --config " + nodeConfig + " registry.backup; " + check)
	m.run("systemctl stop leaderd; leaderd fence jump --yes --config " + nodeConfig + "; " + check)

	// The node's user must not gain other files through links.
	m.run(`systemctl stop leaderd; touch /var/lib/a /var/lib/b; ln /var/lib/a /var/lib/leaderd/a; ln -s /var/lib/b /var/lib/leaderd/b
		leaderd fence jump --yes --config ` + nodeConfig)
	if owners := m.run("stat -c %U /var/lib/a /var/lib/b"); owners != "root\nroot" {
		t.Errorf("files outside the data directory now belong to %q", owners)
	}
}

// The manual's steps enable backups, and bring a node that has lost its data back, with a backup or empty.
func TestSystemdBacksUpAndWaitsAfterALoss(t *testing.T) {
	t.Parallel()
	m, page := installNode(t), contents(t, "docs/operate/backup.md")
	const restore, hasScope = "sudo -u leaderd leaderd restore --config " + nodeConfig, "omnirelay mesh scopes list | grep billing/kept"
	m.run("omnirelay mesh scopes declare billing/kept")
	m.run(block(t, page, "sudo install -d") + block(t, page, "sudo tee -a") + block(t, page, "sudo -u leaderd leaderd config check"))
	m.await("{ omnirelay status || true; } | grep 'backups: every 1h; the last was taken'")
	name := strings.Fields(strings.Split(m.run(block(t, page, restore+" --list")), "\n")[1])[0]

	m.run("systemctl stop leaderd; mv /mnt/backups /mnt/away; systemctl start leaderd")
	m.await(hasScope)
	m.run("mv /mnt/away /mnt/backups")

	for _, flag := range []string{" --name", " --empty"} {
		m.run("systemctl stop leaderd; rm -r /var/lib/leaderd; systemctl start leaderd")
		m.await("{ omnirelay status || true; } | grep '/mnt/backups holds backups of cluster production'")
		m.await("journalctl _SYSTEMD_INVOCATION_ID=" + m.property("leaderd", "InvocationID") + " | grep -e --empty")
		m.run("systemctl stop leaderd; name=" + name + "\n" + block(t, page, restore+flag) + block(t, page, "sudo systemctl start"))
		m.await("omnirelay status --nodes")
		if flag == " --name" {
			m.run(hasScope)
		} else {
			m.fails(hasScope)
		}
	}
}

func TestSystemdRunsTheWitnessAndTheJob(t *testing.T) {
	t.Parallel()
	m, page := bootMachine(t), contents(t, "docs/build/mesh-run.md")
	m.run("./omnirelay init production leaderd-0 --member backup; deploy/install --no-start leaderd-0")
	m.run(block(t, page, "install -m 755 omnirelay"))

	// The socket exists as soon as the witness has started, and the node's sandbox lets it connect.
	m.run(`install -m 644 deploy/omnirelay-witness.service /etc/systemd/system
		systemctl start omnirelay-witness; [ -S /run/omnirelay/witness.sock ]
		mkdir /etc/systemd/system/leaderd.service.d`)
	m.write("/etc/systemd/system/leaderd.service.d/witness.conf", "[Service]\nEnvironment=OMNIRELAY_WITNESS=/run/omnirelay/witness.sock\n")
	m.run("systemctl daemon-reload; systemctl start leaderd")
	m.await("ss -xH state established src /run/omnirelay/witness.sock | grep .")

	m.write("/usr/local/bin/backup", "#!/bin/sh\necho ran >>/var/lib/backups\n")
	m.run("chmod 755 /usr/local/bin/backup\n" + block(t, page, "install -m 644 deploy/omnirelay-job.service"))
	m.run("systemctl is-active omnirelay-job.timer; systemctl start omnirelay-job; omnirelay mesh jobs list | grep succeeded")
	if runs := m.run("cat /var/lib/backups"); runs != "ran" {
		t.Errorf("the job wrote %q", runs)
	}

	// A persistent timer makes up for a start that it missed.
	m.run("systemctl stop omnirelay-job.timer; mkdir -p /etc/systemd/system/omnirelay-job.timer.d /var/lib/systemd/timers")
	m.write("/etc/systemd/system/omnirelay-job.timer.d/override.conf", block(t, contents(t, "docs/build/jobs.md"), "[Timer]"))
	m.run(`omnirelay mesh jobs forget --scope backup/nightly --schedule 24h
		touch -d '3 days ago' /var/lib/systemd/timers/stamp-omnirelay-job.timer
		systemctl daemon-reload; systemctl start omnirelay-job.timer`)
	m.await("[ $(wc -l </var/lib/backups) = 2 ]")
}

// A certificate from omnirelay cert issue is installed, whichever of its two names the configuration uses.
func TestSystemdInstallsAnIssuedCertificate(t *testing.T) {
	t.Parallel()
	m := bootMachine(t)
	// The other two nodes never start. That must not keep this one from starting.
	m.run("./omnirelay init production leaderd-0 b=127.0.0.2 c=127.0.0.3; mv tls/leaderd-0* .")
	_, issue, _ := strings.Cut(m.fails("deploy/install leaderd-0"), "; run ")
	m.run(strings.ReplaceAll(issue, "ADDRESS", "leaderd-0") + "; deploy/install leaderd-0; systemctl is-active leaderd")
	m.run("sed -i s,tls/leaderd-0,tls/node-leaderd-0,g " + nodeConfig + "; systemctl restart leaderd")

	const installed = "; deploy/install leaderd-0; cmp /etc/leaderd/tls/node-leaderd-0.pem "
	m.run("mv leaderd-0*.pem tls" + installed + "tls/node-leaderd-0.pem")
	m.run("./omnirelay cert key rotate leaderd-0.pem --dir tls" + installed + "tls/leaderd-0.pem")
}

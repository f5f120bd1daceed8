//go:build setup && linux

package cluster_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// deploy/install runs as root on a private copy of /etc, in its own namespaces. ssh is replaced by a local shell, and
// systemctl by a script that runs the unit's command as the unit's user.
func TestInstallScript(t *testing.T) {
	t.Parallel()
	d, page := newDeployment(t), contents(t, "docs/operate/deploy.md")
	d.run("mkdir fake; cp -L --remove-destination $(readlink leaderd omnirelay) .")
	for name, script := range map[string]string{
		"ssh": `shift 2; cd /; exec sh -c "$1"`,
		"systemctl": `[ "$*" = "enable --now leaderd" ] && [ ! -e /var/lib/started ] || exit 0
			touch /var/lib/started
			setting() { sed -n "s/^$1=//p" /etc/systemd/system/leaderd.service; }
			cd /; runuser -u "$(setting User)" -- $(setting ExecStart) >/dev/null 2>&1 </dev/null &`,
	} {
		if err := os.WriteFile(filepath.Join(d.dir, "fake", name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	install := command(t, page, "deploy/install leaderd-0")
	write(t, filepath.Join(d.dir, "steps"), `
		mount -t tmpfs tmpfs /var/log
		mkdir /var/log/upper /var/log/work
		mount -t overlay overlay -o lowerdir=/etc,upperdir=/var/log/upper,workdir=/var/log/work /etc
		mount -t tmpfs -o mode=755 tmpfs /var/lib
		mount -t tmpfs -o mode=755 tmpfs /usr/local/bin
		ip link set lo up
		PATH=$PWD/fake:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
		./omnirelay init production leaderd-0=localhost --member billing
		deploy/install --no-start leaderd-0
		[ ! -e /var/lib/started ]
		`+install+command(t, page, "export OMNIRELAY_CLUSTER=cluster.json")+"timeout 300 "+command(t, page, "./omnirelay run")+
		strings.ReplaceAll(block(t, page, "sudo -u leaderd"), "sudo -u leaderd", "runuser -u leaderd --")+`
		gzip -t registry.backup
		echo '# edited' >> /etc/leaderd/leaderd.yaml
		`+command(t, page, "./omnirelay cert key rotate")+"exec 2>&1\n"+install+`
		cmp tls/leaderd-0.pem /etc/leaderd/tls/leaderd-0.pem
		grep edited /etc/leaderd/leaderd.yaml
		ls /etc/leaderd/tls | paste -s -d ' '
		cp leaderd-0.yaml admin.yaml
		deploy/install admin || true`)
	// The node ends with the first process of the PID namespace.
	out := d.run("unshare --mount --net --pid --mount-proc --kill-child sh -e steps")
	for _, want := range []string{"elected\n", "leaderd.yaml: good", "STALE: cluster production", "kept /etc/leaderd/leaderd.yaml",
		"\nca.pem leaderd-0-key.pem leaderd-0.pem\n", "set up for another node"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

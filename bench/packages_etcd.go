package main

import (
	"os/exec"
	"path/filepath"
)

// etcdForPython returns an interpreter that has etcd's client. Debian's package installs it only for Debian's interpreter.
func (b *bench) etcdForPython() (python string, found bool) {
	const debian = "/usr/bin/python3"
	if exec.Command(debian, "-c", "import etcd3").Run() == nil {
		return debian, true
	}
	return "python3", b.hasEtcdClient("python3", "-c", "import etcd3")
}

// etcdForNode returns the directory in which README.md has npm install etcd's client.
func (b *bench) etcdForNode() (directory string, found bool) {
	directory = value(filepath.Abs("../.tools/etcd3/node_modules/etcd3"))
	return directory, b.hasEtcdClient("node", "-e", "require(process.argv[1])", directory)
}

// hasEtcdClient reports whether a command works, and notes in the report if it does not.
func (b *bench) hasEtcdClient(program string, args ...string) bool {
	err := exec.Command(program, args...).Run()
	if err != nil {
		b.report.remark(b.report.row, "etcd's client is skipped for "+program+"; README.md says how to install it")
	}
	return err == nil
}

// etcdLanguages returns the callers of jobs for those of etcd's clients that are installed.
func (b *bench) etcdLanguages(server string) (all []language) {
	if python, found := b.etcdForPython(); found {
		all = append(all, language{name: "Python", scope: "python", jobs: []string{python, "-B", "members/etcd_jobs.py", server}})
	}
	if directory, found := b.etcdForNode(); found {
		all = append(all, language{name: "Node.js", scope: "node", jobs: []string{"node", "members/etcd_jobs.cjs", server, directory}})
	}
	return all
}

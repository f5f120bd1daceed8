//go:build kubelets && linux

package kubelets_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

const membersPerLanguage = 2

// traffic is a client of the example application, and members in three languages with their default TTLs. They run outside the
// machines that are drained, with a DNS cache of their own.
type traffic struct {
	*operator
	members []string // the names of their logs
}

// buildMembers builds the programs of testdata.
func (o *operator) buildMembers() error {
	build := exec.Command("bash", "-ec", `
		CGO_ENABLED=0 go build -o "$0" ./tests/kubelets/testdata/member
		ci/clients-node build "$0/package"
		cp -r tests/kubelets/testdata/member.* clients/python/src/leadership "$0"
		mkdir -p "$0/node_modules/@omnirelay/leadership"
		tar -xzf "$0"/package/*.tgz -C "$0/node_modules/@omnirelay/leadership" --strip-components 1`, o.dir)
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot build the members: %w: %s", err, out)
	}
	return nil
}

// startTraffic acts as the workload billing of docs/operate/mesh.md, with the files that its pod would mount.
func (o *operator) startTraffic() *traffic {
	o.run(`mkdir files; cd files
		kubectl -n shop get configmap leadership -o 'jsonpath={.data.cluster\.json}' > cluster.json
		kubectl -n shop get configmap leadership -o 'jsonpath={.data.ca\.pem}' > ca.pem
		kubectl -n shop create token billing --audience production --duration 1h > token`)
	tr := &traffic{operator: o}
	for language, program := range map[string]string{"go": "./member", "python": "python3 member.py", "node": "node member.mjs"} {
		for i := range membersPerLanguage {
			name := fmt.Sprint(language, "-", i)
			tr.start(name, program+" billing/"+name)
			tr.members = append(tr.members, name)
		}
	}
	tr.start("orders", "./member")
	for _, name := range tr.members {
		o.until(func() error { return contains(tr.log(name), "leading\n") })
	}
	tr.awaitServed()
	return tr
}

func (tr *traffic) start(name, program string) {
	cmd := tr.command(tr.Context(), "inside", fmt.Sprintf("OMNIRELAY_CLUSTER=files OMNIRELAY_WITNESS=off exec %s > %s.log 2> %[2]s.errors", program, name))
	if err := cmd.Start(); err != nil {
		tr.Fatal(err)
	}
	tr.Cleanup(func() {
		_ = cmd.Wait() // the end of the test kills it
		if tr.Failed() {
			tr.Logf("%s logged:\n%s", name, tr.run("tail -n 12 "+name+".errors"))
		}
	})
}

func (tr *traffic) log(name string) string {
	text, _ := os.ReadFile(filepath.Join(tr.dir, name+".log")) // the program may not have started yet
	return string(text)
}

// awaitServed waits until so many orders in a row are served that every earlier order has had its answer or its timeout.
func (tr *traffic) awaitServed() {
	tr.Helper()
	from := len(tr.log("orders"))
	tr.until(func() error {
		if recent := tr.log("orders")[from:]; !strings.HasSuffix(recent, strings.Repeat("served\n", 210)) {
			return fmt.Errorf("orders still fail: %s", recent[max(0, len(recent)-600):])
		}
		return nil
	})
}

func (tr *traffic) losses() (count int) {
	for _, name := range tr.members {
		count += strings.Count(tr.log(name), "lost\n")
	}
	return count
}

// Whether an operation may make orders fail.
const (
	seamless   = false
	disruptive = true
)

// measure reports what an operation costs. None may cost a lease.
func (tr *traffic) measure(name string, mayFail bool, operation func()) {
	tr.Helper()
	began, from, expired, lost := time.Now(), len(tr.log("orders")), len(tr.expiries()), tr.losses()
	operation()
	took := time.Since(began)
	tr.awaitServed()
	orders, expiries := tr.log("orders")[from:], tr.expiries()[expired:]
	failed := regexp.MustCompile(`(?m)^failed .*`).FindAllString(orders, -1)
	lost = tr.losses() - lost
	tr.done(fmt.Sprintf("%s took %.0f s: %d of %d orders failed, %d leaderships expired, and the members lost %d of %d leases",
		name, took.Seconds(), len(failed), strings.Count(orders, "\n"), len(expiries), lost, len(tr.members)))
	if len(expiries) > 0 || lost > 0 || len(failed) > 0 && !mayFail {
		tr.Errorf("%s must cost nothing. The first failures: %q\nThe first expiries:\n%s\n%s", name, failed[:min(len(failed), 5)],
			strings.Join(expiries[:min(len(expiries), 5)], ""), tr.run("tail -n 5 *.errors; cat /proc/loadavg"))
	}
}

func contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("%q is missing from %q", part, text)
	}
	return nil
}

//go:build kubelets && linux

// Package kubelets_test runs the manual's Kubernetes commands on the private cluster of the script beside it.
package kubelets_test

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// root is the directory of the repository, and cluster the script that runs the cluster.
var root, cluster string

func TestMain(m *testing.M) {
	code, err := withCluster(m.Run)
	if err != nil {
		log.Fatal(err)
	}
	os.Exit(code)
}

// withCluster starts four machines with the manual's images. The fourth is only for releases that ask for it, and is never drained.
func withCluster(run func() int) (code int, err error) {
	began := time.Now()
	if root, err = filepath.Abs("../.."); err != nil {
		return 0, err
	}
	cluster = filepath.Join(root, "tests/kubelets/cluster")
	// Not in TMPDIR, which may be in memory, where the containers' file systems cannot be.
	if err := os.Setenv("KUBE_DIR", fmt.Sprint("/tmp/leadership-kubelets-", os.Getpid())); err != nil {
		return 0, err
	}
	holder := exec.Command(cluster, "hold", "4")
	holder.Stderr, holder.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true} // it must outlive Ctrl-C to clean up
	lifeline, inErr := holder.StdinPipe()
	out, outErr := holder.StdoutPipe()
	if err := errors.Join(inErr, outErr, holder.Start()); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, lifeline.Close(), holder.Wait()) }()
	compile := exec.Command("go", "build", "../../cmd/leaderd", "../../cmd/omnirelay", "../../examples/coordinator") // while the cluster starts
	compile.Env, compile.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	if err := compile.Run(); err != nil {
		return 0, err
	}
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "up\n" {
		return 0, errors.New("the cluster did not start")
	}
	prepare := exec.Command("bash", "-ec", strings.ReplaceAll(`
		CLUSTER run kubectl taint node node-4 aside:NoSchedule
		CLUSTER image example.com/leaderd:1 make image IMAGE=example.com/leaderd:1
		CLUSTER image example.com/orders:1 make example-image IMAGE=example.com/orders:1
		CLUSTER image example.com/mirror:1 make controller-image IMAGE=example.com/mirror:1
		for n in 1 2 3 4; do CLUSTER on $n ctr --namespace k8s.io images tag example.com/leaderd:1 example.com/leaderd:2; done`, "CLUSTER", `"$0"`), cluster)
	prepare.Dir = root
	if out, err := prepare.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("cannot prepare the images: %w: %s", err, out)
	}
	if err := buildElector(); err != nil {
		return 0, err
	}
	fmt.Printf("the cluster and its images took %v\n", time.Since(began).Round(time.Second))
	return run(), nil
}

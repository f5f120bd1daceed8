//go:build compat

package compat_test

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestExampleController compiles the last release's example controller, unchanged, against today's adapters/controller. It must
// reconcile an object under a fencing token and exit at SIGTERM, both as a single leader and with shards.
func TestExampleController(t *testing.T) {
	t.Parallel()
	const dir = "adapters/controller"
	program := filepath.Join(t.TempDir(), "controller")
	mustRun(t, filepath.Join(today.dir, dir), "nice", "go", "build", "-buildvcs=false", "-ldflags=-s", "-o", program, filepath.Join(released.dir, dir, "example/main.go"))
	c, kubeconfig := startNode(t), startKubernetes(t)
	mirrored := regexp.MustCompile(`^a [1-9]\d*$`)
	for _, shards := range []string{"0", "8"} {
		name := "shards-" + shards
		replica := startProgram(t, append(c.variables(), "KUBECONFIG="+kubeconfig), program, "-shards", shards, "-namespace", "default")
		for _, args := range [][]string{{"create", "configmap", name, "--from-literal=value=a"}, {"label", "configmap", name, "example.com/mirror=yes"}} {
			_, err := kubectl(kubeconfig, args...)
			must(t, err)
		}
		harness.Await(t, patience, "the Secret "+name, func() error {
			out, err := kubectl(kubeconfig, "get", "secret", name, `--template={{base64decode .data.value}} {{index .metadata.annotations "example.com/fence"}}`)
			if err != nil || !mirrored.MatchString(out) {
				return fmt.Errorf("its value and fence are %q (%w); the controller says:\n%s", out, err, replica.said())
			}
			return nil
		})
		replica.Signal(syscall.SIGTERM)
		if code := replica.awaitExit(); code != 0 {
			t.Errorf("with %s shards, the controller exited with code %d:\n%s", shards, code, replica.said())
		}
	}
}

// startKubernetes starts a private kube-apiserver, and returns the path of its administrator's kubeconfig.
func startKubernetes(t *testing.T) (kubeconfig string) {
	t.Helper()
	dir, token := t.TempDir(), rand.Text()
	port, err := spawn.FreePorts(1)
	must(t, err)
	mustRun(t, dir, today.program(t, "omnirelay"), "init", "kubernetes", "api")
	writeFile(t, filepath.Join(dir, "tokens"), token+",admin,1,system:masters\n")
	server := exec.Command("kube-apiserver", "--etcd-servers", startServer(t, storeserver.Etcd).URL(), "--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1", fmt.Sprint("--secure-port=", port), "--tls-cert-file=tls/api.pem", "--tls-private-key-file=tls/api-key.pem",
		"--token-auth-file=tokens", "--service-account-issuer=compat", "--service-account-key-file=tls/api.pem",
		"--service-account-signing-key-file=tls/api-key.pem", "--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none", "--watch-cache=false")
	server.Dir = dir
	harness.Start(t, server)
	kubeconfig = filepath.Join(dir, "kubeconfig")
	writeFile(t, kubeconfig, fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}],
  clusters: [{name: a, cluster: {server: "https://127.0.0.1:%d", certificate-authority: tls/ca.pem}}], users: [{name: a, user: {token: %s}}]}`, port, token))
	harness.Await(t, patience, "kube-apiserver has its default namespace", func() error {
		_, err := kubectl(kubeconfig, "get", "namespace", "default")
		return err
	})
	return kubeconfig
}

func kubectl(kubeconfig string, args ...string) (string, error) {
	return run(filepath.Dir(kubeconfig), "kubectl", append([]string{"--kubeconfig", kubeconfig, "--cache-dir=cache"}, args...)...)
}

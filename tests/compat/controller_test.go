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

// TestExampleController compiles the last release's example controller, unchanged, against that release and against today's
// adapters/controller. In a rolling update, both as a single leader and with shards, the two must hold one election, reconcile
// under fencing tokens, and exit at SIGTERM.
func TestExampleController(t *testing.T) {
	t.Parallel()
	const dir = "adapters/controller"
	programs := map[*source]string{}
	for _, s := range []*source{released, today} {
		programs[s] = filepath.Join(t.TempDir(), "controller")
		mustRun(t, filepath.Join(s.dir, dir), "nice", "go", "build", "-buildvcs=false", "-ldflags=-s", "-o", programs[s], filepath.Join(released.dir, dir, "example/main.go"))
	}
	c, kubeconfig := startNode(t), startKubernetes(t)
	for _, shards := range []string{"0", "8"} {
		start := func(s *source, process string) *call {
			return startProgram(t, append(c.variables(), "KUBECONFIG="+kubeconfig, "OMNIRELAY_PROCESS="+process), programs[s], "-shards", shards, "-namespace", "default")
		}
		stop := func(replica *call) {
			replica.Signal(syscall.SIGTERM)
			if code := replica.awaitExit(); code != 0 {
				t.Errorf("with %s shards, the controller exited with code %d:\n%s", shards, code, replica.said())
			}
		}
		old := start(released, "old")
		awaitMirror(t, kubeconfig, "before-"+shards, "old", old)
		next := start(today, "new")
		next.awaitMatch("waiting to lead.* scope=controller/mirror ")
		if shards == "0" {
			awaitMirror(t, kubeconfig, "during", "old", old)
		}
		stop(old)
		awaitMirror(t, kubeconfig, "after-"+shards, "new", next)
		stop(next)
	}
}

// awaitMirror creates a ConfigMap, and waits until a process has copied it under a fencing token.
func awaitMirror(t *testing.T, kubeconfig, name, process string, replica *call) {
	t.Helper()
	for _, args := range [][]string{{"create", "configmap", name, "--from-literal=value=a"}, {"label", "configmap", name, "example.com/mirror=yes"}} {
		_, err := kubectl(kubeconfig, args...)
		must(t, err)
	}
	const template = `--template={{base64decode .data.value}} {{with .metadata.annotations}}{{index . "example.com/process"}} {{index . "example.com/fence"}}{{end}}`
	mirrored := regexp.MustCompile(`^a ` + process + ` [1-9]\d*$`)
	harness.Await(t, patience, "the Secret "+name, func() error {
		out, err := kubectl(kubeconfig, "get", "secret", name, template)
		if err != nil || !mirrored.MatchString(out) {
			return fmt.Errorf("its value, writer and fence are %q (%w); the controller says:\n%s", out, err, replica.said())
		}
		return nil
	})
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

//go:build setup

package cluster_test

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// kubeDeployment is a Kubernetes namespace, and a directory in which the manual's commands run against it.
type kubeDeployment struct {
	*deployment
	kubelet         *kubelet
	deploy, recipes string // docs/operate/helm-certificates.md and docs/operate/helm.md
}

// omnirelayWithHosts resolves the names of the pods, as a program inside the Kubernetes cluster would.
const omnirelayWithHosts = `#!/bin/sh
exec unshare --mount sh -ec 'mount -n --bind %s/hosts /etc/hosts; exec %s "$@"' sh "$@"
`

// kubectlWithExec stands in for the kubelet's part of kubectl exec.
const kubectlWithExec = `#!/bin/sh
[ "$1" = exec ] || exec %s "$@"
shift
if [ "$1" = -i ]; then shift; else exec </dev/null; fi
pod=$1
shift 2
exec unshare --mount sh "%s/$pod.leaderd.sh" "$@"
`

// newKubeDeployment runs the manual's omnirelay init, and starts a kubelet. domain is the command that sets that variable, or empty
// for the manual's.
func newKubeDeployment(t *testing.T, api *kubeAPI, domain string) *kubeDeployment {
	t.Helper()
	d := &kubeDeployment{deployment: newDeployment(t)}
	k := &kubelet{api: api, namespace: fmt.Sprint("test-", d.firstPort), dir: t.TempDir(), programs: filepath.Dir(harness.Omnirelay().Path),
		subnet: fmt.Sprintf("127.%d.%d", d.firstPort/256, d.firstPort%256), // unique, because the port is reserved
		pods:   map[string]*runningPod{}, issued: map[string]string{}}
	api.createNamespace(t, k.namespace)
	d.kubelet = k
	d.deploy, d.recipes = contents(t, "docs/operate/helm-certificates.md"), recipesWithLocalProgram(t)
	hosts := "127.0.0.1 localhost\n"
	for i := range maxPods {
		pod := fmt.Sprint("leaderd-", i)
		hosts += fmt.Sprintf("%s %[2]s.leaderd.%[3]s.svc %[2]s.leaderd leaderd.%[3]s.svc\n", k.address(pod), pod, k.namespace)
	}
	write(t, filepath.Join(k.dir, "hosts"), hosts)
	kubectl := strings.TrimSpace(d.run("rm omnirelay; mkdir bin; command -v kubectl"))
	write(t, filepath.Join(d.dir, "omnirelay"), fmt.Sprintf(omnirelayWithHosts, k.dir, harness.Omnirelay().Path))
	write(t, filepath.Join(d.dir, "bin/kubectl"), fmt.Sprintf(kubectlWithExec, kubectl, k.dir))
	d.env = append(d.env, "KUBECONFIG="+api.writeKubeconfig(t, d.dir, k.namespace), "HOME="+d.dir, "TMPDIR="+d.dir,
		"PATH="+d.dir+"/bin:"+os.Getenv("PATH"), "OMNIRELAY_CLUSTER=cluster.json", "NAMESPACE="+k.namespace)
	d.env = append(d.env, d.run(cmp.Or(domain, command(t, d.deploy, "domain="))+"\nprintf domain=$domain"))
	d.run("chmod +x omnirelay bin/kubectl\n" + command(t, d.deploy, "./omnirelay init"))

	k.probes = clientTrusting(t, filepath.Join(d.dir, "tls/ca.pem"), time.Second)
	if transport, ok := k.probes.Transport.(*http.Transport); ok {
		transport.TLSClientConfig.ServerName = "127.0.0.1" // kubectl port-forward needs this address in every node's certificate
	}
	k.run(t)
	return d
}

func (d *kubeDeployment) page(path string) string {
	return strings.ReplaceAll(contents(d.t, path), ".default.svc", "."+d.kubelet.namespace+".svc")
}

// recipe returns the code blocks under a heading of a page.
func (d *kubeDeployment) recipe(page, heading string) (blocks []string) {
	d.t.Helper()
	_, section, _ := strings.Cut(page, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for i, text := range strings.Split(section, "```") {
		if _, text, _ = strings.Cut(text, "\n"); i%2 == 1 {
			blocks = append(blocks, text)
		}
	}
	if len(blocks) == 0 {
		d.t.Fatalf("there are no commands under the heading %q", heading)
	}
	return blocks
}

// follow runs the blocks of a recipe.
func (d *kubeDeployment) follow(blocks ...string) {
	d.t.Helper()
	d.run(strings.Join(blocks, "\n"))
}

// try runs a shell script, and includes its output in the error.
func (d *kubeDeployment) try(script string) (string, error) {
	cmd := exec.Command("sh", "-e", "-c", script)
	cmd.Dir, cmd.Env = d.dir, d.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return string(out), nil
}

// await repeats a shell script until it succeeds, and returns its output.
func (d *kubeDeployment) await(script string) (out string) {
	d.t.Helper()
	harness.Await(d.t, time.Minute, "waiting for success", func() (err error) {
		if out, err = d.try(script); err != nil {
			time.Sleep(kubeletInterval) // nothing changes sooner
		}
		return err
	})
	return out
}

func (d *kubeDeployment) refused(script, reason string) {
	d.t.Helper()
	if _, err := d.try(script); err == nil || !strings.Contains(err.Error(), reason) {
		d.t.Fatalf("%s: got %v, want a refusal with %q", script, err, reason)
	}
}

// awaitReady waits until the StatefulSet controller has seen the latest change, and counts so many ready pods.
func (d *kubeDeployment) awaitReady(pods int) {
	d.t.Helper()
	harness.Await(d.t, time.Minute, "ready pods", func() error {
		var set struct {
			Metadata struct{ Generation int }
			Status   struct{ ObservedGeneration, ReadyReplicas int }
		}
		err := d.kubelet.api.call(http.MethodGet, "/apis/apps/v1/namespaces/"+d.kubelet.namespace+"/statefulsets/leaderd", nil, &set)
		if err == nil && (set.Status.ObservedGeneration != set.Metadata.Generation || set.Status.ReadyReplicas != pods) {
			time.Sleep(kubeletInterval)
			return fmt.Errorf("got %+v, want %d ready pods", set, pods)
		}
		return err
	})
}

// wantStops checks which pods were deleted since the last call, in the format of [kubelet.takeStops].
func (d *kubeDeployment) wantStops(want string) {
	d.t.Helper()
	if got := d.kubelet.takeStops(); got != want {
		d.t.Fatalf("the stopped pods are %q, want %q", got, want)
	}
}

// revision identifies the pod template. While it stays the same, the controller restarts no pod.
func (d *kubeDeployment) revision() string {
	return d.run("kubectl get statefulset leaderd -o 'jsonpath={.spec.template}'")
}

// awaitBudget waits until the disruption budget has counted so many healthy pods, and checks how many evictions it then allows.
func (d *kubeDeployment) awaitBudget(healthy, allowed int) {
	d.t.Helper()
	d.await(fmt.Sprintf(`status=$(kubectl get pdb leaderd -o 'jsonpath={.status.currentHealthy} {.status.disruptionsAllowed}')
		echo "$status"; test "$status" = '%d %d'`, healthy, allowed))
}

// elect has the member billing elected, and returns its fencing token.
func (d *kubeDeployment) elect() uint64 {
	d.t.Helper()
	out := d.await(`./omnirelay mesh run --scope billing/test --timeout 1m -- sh -c 'echo token=$LEADERSHIP_FENCE'`)
	found := regexp.MustCompile(`token=(\d*)`).FindStringSubmatch(out)
	fence, err := strconv.ParseUint(found[1], 10, 64)
	if err != nil {
		d.t.Fatalf("no fencing token in %q", out)
	}
	return fence
}

func (d *kubeDeployment) wantVoters(want string) {
	d.t.Helper()
	d.await(`voters=$(./omnirelay mesh nodes list | awk '$2 == "voter" {print $1}' | sort | xargs)
		echo "$voters"; test "$voters" = '` + want + `'`)
}

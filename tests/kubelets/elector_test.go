//go:build kubelets && linux

package kubelets_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	electorPage = "docs/build/kubernetes.md"
	// electorNamespace has the elector's release. Its pod is in the namespace billing.
	electorNamespace = "electors"
)

// buildElector gives the machines the image example.com/billing:1, which has the page's elector with its settings for a cluster.
func buildElector() error {
	page, err := os.ReadFile(filepath.Join(root, electorPage))
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) != 2 {
		return errors.Join(err, errors.New(electorPage+" must have two Go blocks: the elector, and its settings inside a cluster"))
	}
	settings := strings.Replace(blocks[1][1], ".leaderd.svc", "."+electorNamespace+".svc", 1)
	source := regexp.MustCompile(`(?s)\tconfig := &rest.Config\{\n.*?\n\t\}\n`).ReplaceAllLiteralString(blocks[0][1], settings)
	build := exec.Command("bash", "-ec", `
		mkdir "$KUBE_DIR/elector"
		cd "$KUBE_DIR/elector"
		cat > main.go
		CGO_ENABLED=0 go -C "$1/tests/kubernetes" build -ldflags=-s -o "$PWD/elector" "$PWD/main.go"
		printf 'FROM scratch\nCOPY --chmod=755 elector /\nUSER 65532\nENTRYPOINT ["/elector"]\n' > Containerfile
		"$0" image example.com/billing:1 buildah build --tag example.com/billing:1 .`, cluster, root)
	build.Stdin = strings.NewReader(source)
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot build the elector: %w: %s", err, out)
	}
	return nil
}

// An upgraded release of the chart of 1.0 serves the Lease API under the name of the Service of ready nodes.
func TestTheElectorInsideACluster(t *testing.T) {
	const (
		nodes   = "kubectl get pods --selector app.kubernetes.io/name=leaderd -o 'jsonpath={..metadata.uid} {..restartCount}'"
		billing = "kubectl --namespace billing "
	)
	o := newOperator(t, electorNamespace)
	o.run(fmt.Sprintf(`mv deploy current; git -C '%[1]s' archive $(awk '$1 == "1.0" {print $2}' '%[1]s/tests/compat/releases.txt') deploy | tar -x`, root))
	o.install("--set spread=false" + aside)
	if o.certificate("leaderd-tls", "leaderd-0.pem").VerifyHostname("leaderd-ready."+electorNamespace+".svc") == nil {
		t.Fatal("the certificates have the name before the upgrade")
	}
	before := o.run(nodes)

	// The namespace shop belongs to another test.
	workload := o.recipe("docs/operate/mesh.md", "Kubernetes service accounts")
	o.write("workloads.yaml", strings.Replace(o.recipe(electorPage, "Inside a cluster")[0], "shop", "billing", 1))
	o.write("pod.yaml", strings.Replace(workload[2], "shop", "billing", 1))
	o.run("rm -r deploy; mv current deploy; kubectl create namespace billing", billing+"create serviceaccount billing",
		strings.TrimSpace(workload[1])+" --wait --wait-for-jobs", refreshFiles,
		"kubectl patch --local -f pod.yaml -o yaml --patch '"+asideSpec+"' | kubectl create -f -")
	leads := o.await(billing + "logs billing | grep 'leads under fence'")
	o.done("the elector leads")
	identity, _, _ := strings.Cut(leads, " ")
	for _, pod := range []string{"leaderd-0", "leaderd-1", "leaderd-2"} {
		o.await("kubectl logs " + pod + ` | grep -F '"holderIdentity":"` + identity + `"'`)
		o.vanish(pod)
		o.want("^0 true$", billing+"get pod billing -o 'jsonpath={..restartCount} {..containerStatuses[0].ready}'")
		o.done("the elector has outlasted " + pod)
	}
	if expiries := o.expiries(); len(expiries) > 0 {
		t.Errorf("the Lease has expired: %s", expiries)
	}
	if after := o.run(nodes); after != before {
		t.Errorf("the nodes have restarted: %s, and before %s", after, before)
	}
	o.run("kubectl delete namespace billing " + electorNamespace + " --wait=false")
}

// vanish drops all packets of a node's pod until the Service of ready nodes has removed it. Three probes must fail for that, which
// takes longer than the elector's RenewDeadline.
func (o *operator) vanish(pod string) {
	o.Helper()
	address := o.run("kubectl get pod " + pod + " -o 'jsonpath={.status.podIP}'")
	rules := func(verb string) {
		o.run(fmt.Sprintf("for side in from to; do '%s' on 4 ip rule %s $side %s blackhole; done", cluster, verb, address))
	}
	const ready = "kubectl get endpointslices --selector kubernetes.io/service-name=leaderd-ready " +
		"-o 'jsonpath={..endpoints[?(@.conditions.ready==true)].targetRef.name}' | tee ready | wc -w | grep -x "
	o.await(ready + "3")
	rules("add")
	o.await(ready + "2; ! grep " + pod + " ready")
	rules("delete")
	o.await(ready + "3")
}

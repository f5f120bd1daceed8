//go:build kubelets && linux

package kubelets_test

import (
	"fmt"
	"strings"
	"testing"
)

const (
	mirror = "kubectl --namespace mirror "
	// mirrored is the number of config maps that the test changes.
	mirrored = 60
)

// The example controller spreads its work over three pods, and loses none of it to a crash or a rolling update.
func TestTheExampleController(t *testing.T) {
	o := newOperator(t, "controllers")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := o.try(mirror + "logs --selector app=mirror --all-containers --prefix --tail 12 | cut -c 1-400")
			t.Log(out)
		}
	})
	o.install("--set spread=false" + aside)
	recipe := o.recipe(helmPage, "The example controller")
	_, install, _ := strings.Cut(recipe[0], "docker push example.com/mirror:1\n")
	o.run(install, mirror+`patch deployment mirror --patch '{"spec": {"template": `+asideSpec+`}}'`, refreshFiles)
	o.want(`\nmirror-\S+$`, recipe[1])
	o.run(mirror + "rollout status --timeout 5m deployment/mirror")
	o.want(`^mirror-\S+@controller/mirror/mirror:production:\d+$`, mirror+"get lease mirror -o 'jsonpath={.spec.holderIdentity}'")

	o.setMirrored("first")
	pods := o.awaitMirrored("first")
	o.done("three replicas share the objects")

	o.killContainer("mirror", pods[0])
	o.setMirrored("after-the-crash")
	o.awaitMirrored("after-the-crash")
	o.done("the witness has reported a crash, and the objects have converged")

	o.run(mirror + "rollout restart deployment/mirror")
	var value string
	o.until(func() error {
		value += "x"
		o.setMirrored(value)
		_, err := o.try(mirror + "rollout status --timeout 1s deployment/mirror")
		return err
	})
	o.awaitMirrored(value)
	o.done(fmt.Sprintf("the objects have converged after %d changes in a rolling update", len(value)))
	if expiries := o.expiries(); len(expiries) > 0 {
		t.Errorf("leaderships have expired without a witness's report: %s", expiries)
	}
	o.run("kubectl delete namespace mirror controllers --wait=false")
}

// setMirrored gives all config maps a value.
func (o *operator) setMirrored(value string) {
	o.Helper()
	var manifests strings.Builder
	for i := range mirrored {
		fmt.Fprintf(&manifests, "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: object-%d, labels: {example.com/mirror: a}}, data: {value: %s}}\n", i, value)
	}
	o.write("mirrored.yaml", manifests.String())
	o.run(mirror + "apply --server-side -f mirrored.yaml")
}

// awaitMirrored waits until every secret has the value, and their writers are exactly the three pods, which it returns.
func (o *operator) awaitMirrored(value string) (pods []string) {
	o.Helper()
	const secrets = `{{range .items}}{{with .data.value}}{{base64decode .}}{{end}} {{index .metadata.annotations "example.com/process"}}{{"\n"}}{{end}}`
	return strings.Fields(o.await(fmt.Sprintf(`%[1]s get secrets -o 'go-template=%[2]s' | grep '^%[3]s ' > secrets
		wc -l < secrets | grep -qx %[4]d
		%[1]s get pods -o name | cut -d / -f 2 | sort > pods
		wc -l < pods | grep -qx 3
		cut -d ' ' -f 2 secrets | sort -u | diff - pods
		cat pods`, mirror, secrets, value, mirrored)))
}

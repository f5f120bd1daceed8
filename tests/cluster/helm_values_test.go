//go:build setup

package cluster_test

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// guardedValues turns on every value that an upgrade must not forget, apart from certManager, which excludes the job.
const guardedValues = `
backup: {enabled: true, claim: backups}
certificates: {enabled: true}
members: [a]
prometheusRule: {enabled: true}
serviceAccountTokens: {issuerFromToken: true}
serviceMonitor: {enabled: true}
settings: {audit: {maxAge: 24h}}
sharded: b
spread: true
witness: true
workloads: [{namespace: c, serviceAccount: d, scopes: [e]}]`

// Helm forgets a release's values in an upgrade that names others. That ends nothing, but the flags in the refusal do.
func testForgottenValues(t *testing.T, api *kubeAPI) {
	d := &kubeDeployment{deployment: newDeployment(t)}
	api.createNamespace(t, "forgotten")
	d.env = append(d.env, "KUBECONFIG="+api.writeKubeconfig(t, d.dir, "forgotten"), "HOME="+d.dir)
	write(t, filepath.Join(d.dir, "values.yaml"), guardedValues)
	const upgrade = "helm upgrade leaderd deploy/helm --set image=b "
	d.run("helm install leaderd deploy/helm --set image=a --values values.yaml")
	if got := d.run("kubectl get jobs -o 'jsonpath={..backoffLimit} {..ttlSecondsAfterFinished}'"); got != "2 " {
		t.Errorf("got %q, want a job that stays, so that Helm can wait for it", got)
	}
	d.refused(upgrade+"--values deploy/helm/recommended.yaml", "uses: backup.enabled, members, prometheusRule.enabled, serviceMonitor.enabled, settings,")
	d.refused(upgrade+"--set certificates.lifetime=60d,backup.keep=3", "uses: backup.enabled, certificates.enabled,")
	d.run(upgrade + "--reset-then-reuse-values; kubectl get cronjob/leaderd-certificates servicemonitor/leaderd prometheusrule/leaderd")

	_, err := d.try(upgrade)
	if err == nil {
		t.Fatal("an upgrade without the values has succeeded")
	}
	turnOff := regexp.MustCompile(`--set-json \S+`).FindAllString(err.Error(), -1)
	if len(turnOff) != 10 {
		t.Errorf("the refusal names %d values, want 10: %v", len(turnOff), err)
	}
	d.run(upgrade + strings.Join(turnOff, " ") + "\n" + upgrade)
	if left := d.run("kubectl get cronjobs,servicemonitors,prometheusrules -o name"); left != "" {
		t.Errorf("turning the values off has left %s", left)
	}

	// Values that are reused can be removed, and turned off.
	d.run(upgrade + "--values values.yaml\n" + upgrade + "--reset-then-reuse-values --set backup.enabled=false,settings.audit=null")
	d.run("kubectl get configmap leaderd -o 'jsonpath={.data}' > data; if grep -e backup -e maxAge data; then exit 1; fi")

	// The advised flags also work on reused values, with which Helm would merge an empty map.
	for value, trace := range map[string]string{"settings.audit.maxAge=1h": "maxAge", "certManager.caSecret=ca": "reused-0-ca.pem"} {
		const reuse = "helm upgrade reused deploy/helm --reset-then-reuse-values "
		has := "kubectl get configmap reused -o 'jsonpath={.data}' > data; grep -o " + trace + " data || true"
		d.run("helm upgrade --install reused deploy/helm --reset-then-reuse-values --set image=a,mode=stopped," + value)
		_, err := d.try(reuse + "--set " + regexp.MustCompile(`^\w+`).FindString(value) + "=null")
		if err == nil || d.run(has) == "" {
			t.Fatalf("%s has no effect, or can be left out", value)
		}
		if d.run(reuse + regexp.MustCompile(`--set-json \S+`).FindString(err.Error())); d.run(has) != "" {
			t.Errorf("%s has outlasted the advice in: %v", value, err)
		}
	}

	d.unpackRelease("1.0")
	for release, value := range map[string]string{"job": "certificates.enabled=true", "issuer": "certManager.caSecret=ca"} {
		d.run("helm install " + release + " former/deploy/helm --set image=a," + value)
		d.refused("helm upgrade "+release+" deploy/helm --set image=b", "uses: "+regexp.MustCompile(`^\w+`).FindString(value))
		d.run("helm upgrade " + release + " deploy/helm --set image=b --reuse-values")
	}
}

// A quota or a LimitRange applies to every container, and a quota may be limited to a priority class.
func TestValuesReachEveryPodOfTheChart(t *testing.T) {
	t.Parallel()
	got := renderCompact(t, `
certificates: {enabled: true}
witness: true
resources: {limits: {cpu: 3}}
podTemplate: {spec: {priorityClassName: paid, initContainers: [{name: witness, resources: {limits: {cpu: 3}}}]}}
job:
  resources: {limits: {cpu: 3}}
  podTemplate: {spec: {priorityClassName: paid, containers: [{name: omnirelay, resources: {requests: {memory: 64Mi}}}]}}`)
	for text, want := range map[string]int{
		"image:a,":               5,
		"limits:{cpu:3":          5,
		"priorityClassName:paid": 4,

		"resources:{limits:{cpu:3,memory:256Mi},requests:{cpu:10m,memory:64Mi}}": 3,
	} {
		if n := strings.Count(got, text); n != want {
			t.Errorf("%s appears %d times, want %d: %s", text, n, want, got)
		}
	}
}

func TestTheChartStatesItsOldestKubernetes(t *testing.T) {
	t.Parallel()
	for version, accepted := range map[string]bool{"v1.26.15": false, "v1.27.0-gke.1": true, "v1.30.2-eks-1": true, "v1.34.1+k3s1": true} {
		out, err := exec.Command("helm", "template", "../../deploy/helm", "--set", "image=a", "--kube-version", version).CombinedOutput()
		if (err == nil) != accepted || !accepted && !strings.Contains(string(out), "1.27") {
			t.Errorf("%s: got %v, %.200s", version, err, out)
		}
	}
}

// A backup that exceeded the container's memory would take the node with it.
func TestTheChartAddsMemoryForBackups(t *testing.T) {
	t.Parallel()
	const on = "backup: {enabled: true, claim: a}\n"
	for values, want := range map[string]string{
		"backup: {enabled: false, claim: a}": "resources:{requests:{cpu:500m,memory:512Mi}}",
		on:                                   "resources:{requests:{cpu:500m,memory:1024Mi}}",
		"backup: {enabled: true, claim: a, memory: 1Gi}":              "memory:1536Mi",
		on + "resources: {limits: {memory: 1.5Gi}}":                   "limits:{memory:2048Mi}",
		on + "resources: {limits: {memory: 1G}}":                      "limits:{memory:1466Mi}",
		on + "resources: {limits: {cpu: 1}, requests: {memory: 1e9}}": "limits:{cpu:1},requests:{cpu:500m,memory:1466Mi}",

		on + "podTemplate: {spec: {containers: [{name: leaderd, resources: {limits: {memory: 1Gi}}}]}}": "limits:{memory:1536Mi}",
	} {
		if got := renderCompact(t, values); !strings.Contains(got, want) {
			t.Errorf("%s: no %s in %s", values, want, got)
		}
	}
}

func TestAChangeToTheBackupsRestartsTheNodes(t *testing.T) {
	t.Parallel()
	checksums := map[string]bool{}
	for values, interval := range map[string]time.Duration{
		"backup: {enabled: false, claim: a}":              0,
		"backup: {enabled: true, claim: a}":               time.Hour,
		"backup: {enabled: true, claim: a, interval: 5m}": 5 * time.Minute,

		`backup: {enabled: true, secret: a, s3: {endpoint: "https://s3.test", bucket: backups}}`: time.Hour,
	} {
		if c, err := loadRendered(t, values); err != nil || c.Backup.Interval != interval {
			t.Errorf("%s: got %+v, %v; want the interval %v", values, c, err, interval)
		}
		checksums[regexp.MustCompile(`checksum/settings:\w+`).FindString(renderCompact(t, values))] = true
	}
	if len(checksums) != 4 {
		t.Errorf("the pods have the annotations %v, want four different ones", checksums)
	}
}

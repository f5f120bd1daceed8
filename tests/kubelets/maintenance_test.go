//go:build kubelets && linux

package kubelets_test

import (
	"fmt"
	"strings"
	"testing"
)

const shop = "kubectl --namespace shop "

// From an empty cluster to a served order, and then through ordinary maintenance.
func TestMaintenanceCostsNoLease(t *testing.T) {
	o := newOperator(t, "leaderd")
	built := make(chan error, 1)
	go func() { built <- o.buildMembers() }()
	if out := o.install(""); strings.Contains(out, "share the machine") {
		t.Errorf("the nodes share a machine: %s", out)
	}
	o.want("Phase: +Succeeded", "helm test leaderd")

	workload := o.recipe("docs/operate/mesh.md", "Kubernetes service accounts")
	o.write("workloads.yaml", workload[0])
	o.want(`the namespace "shop" .* does not exist`, "{ "+strings.TrimSpace(workload[1])+"; } 2>&1 || true")
	o.run("kubectl create namespace shop", shop+"create serviceaccount billing", workload[1])
	_, example, _ := strings.Cut(o.recipe(helmPage, "The example application")[0], "docker push example.com/orders:1\n")
	o.want(`\norders-\S+$`, example)
	o.done("the example has served an order")
	o.checkPermissions()
	o.run(shop+"create job --from cronjob/report first", shop+"wait --for condition=complete --timeout 2m job/first")
	o.want(`orders/report .*succeeded`, omnirelay+"jobs list")

	if err := <-built; err != nil {
		t.Fatal(err)
	}
	tr := o.startTraffic()
	tr.measure("a killed worker", disruptive, tr.killWorker)
	tr.drainAll()
	tr.measure("a release of the workers that opens no shard", disruptive, tr.rollOutBadWorkers)
	tr.measure("an upgrade of the nodes and the workers at once", seamless, func() {
		o.run(shop+"rollout restart deployment/orders", o.recipe(helmPage, "Upgrades")[0], shop+"rollout status --timeout 5m deployment/orders")
	})
	o.want(`^(example.com/leaderd:2 ?){3}$`, "kubectl get pods --selector app.kubernetes.io/name=leaderd -o 'jsonpath={..spec.containers[*].image}'")
	o.await(omnirelay + "status")
	tr.loseMajority()
}

// loseMajority checks that the counts of [traffic.measure] notice a lost lease.
func (tr *traffic) loseMajority() {
	tr.run("kubectl scale statefulset leaderd --replicas 1")
	for _, name := range tr.members {
		tr.until(func() error { return contains(tr.log(name), "lost\n") })
	}
	tr.run("kubectl scale statefulset leaderd --replicas 3")
	tr.await(omnirelay + "mesh leaders audit --limit 1000 | grep EXPIRED | grep billing/")
	if len(tr.expiries()) == 0 {
		tr.Error("no expiry is counted after the loss of the majority")
	}
	tr.done(fmt.Sprintf("as a control, a lost majority has cost %d leaderships", len(tr.expiries())))
}

// checkPermissions checks that the job's account may use only its own objects, and that no other account may read the CA.
func (o *operator) checkPermissions() {
	const job = " --as system:serviceaccount:leaderd:leaderd-certificates"
	for request, want := range map[string]string{
		"get secret/leaderd-ca" + job:              "yes",
		"patch configmap/leadership -n shop" + job: "yes",
		"get secret/other" + job:                   "no",
		"create secrets" + job:                     "no",
		"patch configmap/other -n shop" + job:      "no",
		"create configmaps -n shop" + job:          "no",

		"get secret/leaderd-ca --as system:serviceaccount:leaderd:default": "no",
	} {
		o.want("^"+want+"$", "kubectl auth can-i "+request+" || true")
	}
}

func (tr *traffic) killWorker() {
	tr.killContainer("shop", tr.run(shop+"get pods --selector app=orders -o 'jsonpath={.items[0].metadata.name}'"))
}

// drainAll drains each machine as soon as the budgets allow it. The ledger moves afterwards, so that its failures are counted
// separately.
func (tr *traffic) drainAll() {
	ledger := tr.run(shop + "get pod ledger-0 -o 'jsonpath={.spec.nodeName}'")
	tr.measure("draining every machine in turn, without the ledger", seamless, func() {
		for _, machine := range []string{"node-1", "node-2", "node-3"} {
			tr.run("kubectl drain --delete-emptydir-data --timeout 5m --pod-selector app!=ledger "+machine, "kubectl uncordon "+machine)
		}
		tr.await("kubectl wait --for jsonpath=.status.readyReplicas=3 --timeout 2m statefulset/leaderd")
	})
	tr.want(`^node-1 node-2 node-3$`, "kubectl get pods --selector app.kubernetes.io/name=leaderd -o 'jsonpath={..nodeName}' | xargs -n 1 | sort | xargs")
	tr.measure("moving the ledger", disruptive, func() {
		tr.run("kubectl drain --timeout 5m --pod-selector app=ledger " + ledger)
		tr.await(shop + "wait --for condition=Ready --timeout 2m pod/ledger-0")
		tr.run("kubectl uncordon " + ledger)
	})
}

// rollOutBadWorkers checks that a release that hangs replaces no worker, and rolls it back. It lowers minReadySeconds, to save time.
func (tr *traffic) rollOutBadWorkers() {
	const workers = shop + "get pods --selector app=orders --field-selector status.phase=Running -o name"
	tr.await(shop + "wait --for jsonpath=.status.readyReplicas=4 deployment/orders")
	good := tr.await(workers + " | tee workers; test $(wc -l < workers) = 4")
	tr.run(shop + `patch deployment orders --type json --patch '[{"op": "replace", "path": "/spec/minReadySeconds", "value": 20},
		{"op": "add", "path": "/spec/template/spec/containers/0/args/0", "value": "-broken"}]'`)
	tr.await(shop + "logs --selector app=orders --container worker | grep 'waiting for the database'")
	if _, err := tr.try(shop + "rollout status --timeout 35s deployment/orders"); err == nil {
		tr.Error("the bad release has replaced every worker")
	}
	for pod := range strings.FieldsSeq(good) {
		tr.want("^True$", shop+"get "+pod+` -o 'jsonpath={.metadata.deletionTimestamp}{.status.conditions[?(@.type=="Ready")].status}'`)
	}
	tr.want(`\b[12] of 64 shards are stalled`, omnirelay+"status || true")
	tr.run(shop+"rollout undo deployment/orders", shop+"rollout status --timeout 3m deployment/orders")
	tr.await(workers + " | wc -l | grep -x 4")
}
